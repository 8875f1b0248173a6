import ArgumentParser
import DqliteClient
import DqliteNode

/// `dqlite member`, which shows and changes the members of a running cluster.
struct MemberCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "member", abstract: "List, add, and remove members, and assign their roles.",
        discussion: "A change that would cost the majority is refused.",
        subcommands: [List.self, Add.self, Remove.self, Assign.self])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the members.",
            discussion: "AUTOMATIC says whether the cluster may change the role, to replace an absent voter.")

        @OptionGroup var cluster: ClusterOptions
        @Option(help: "The output format.") var format = StatusFormat.table

        func run() async throws {
            let status = try await self.cluster.withCluster { try await $0.status() }
            if self.format == .json { return try show(jsonLine(StatusJSON(status).members)) }
            let rows = status.members.map {
                ["\($0.id)", $0.address, status.role(of: $0), $0.isAutomatic ? "yes" : "no"]
            }
            try show(Terminal.table(["ID", "ADDRESS", "ROLE", "AUTOMATIC"], rows))
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add a running node, and wait until it has all data.",
            discussion: """
                Start the node first, with an empty data directory and an --id other than 1. A node that starts with \
                --join or --members needs no such command, because it adds itself.
                """)

        @OptionGroup var cluster: ClusterOptions
        @Option(help: "The role of the new member.") var role = Role(.voter)
        @Argument(help: "The address of the node, as HOST:PORT.") var address: Addresses

        func validate() throws {
            guard self.address.list.count == 1 else { throw ValidationError("add one node at a time") }
        }

        func run() async throws {
            let address = self.address.list[0]
            let line = ProgressLine("Adding the node")
            defer { line.end() }
            let id = try await line.following(self.cluster) { status in
                // The node may know itself by another address, and is then the newest member.
                let member = status.member(named: "\(address)") ?? status.members.last
                guard let transfer = member?.transfer else { return ("Waiting for the node to catch up", nil) }
                return transfer.done < transfer.total ? ("Sending the data", transfer) : ("Installing the data", nil)
            } during: {
                try await self.cluster.withCluster { try await $0.add(address, as: self.role.value) }
            }
            line.end()
            try show("Node \(id) at \(address) is a \(self.role.value.rawValue).\n")
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Remove a member, even if it is not running.")

        @OptionGroup var cluster: ClusterOptions
        @Argument(help: "The address or the ID of the member.") var member: String

        func run() async throws {
            try await self.cluster.withCluster { cluster in
                let member = try await cluster.member(named: self.member)
                try await cluster.remove(member.id)
                try show(
                    "Node \(member.name) is removed. Stop it for good, and remove its address from --members on the "
                        + "other nodes.\n")
            }
        }
    }

    struct Assign: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Change the role of a member.")

        @OptionGroup var cluster: ClusterOptions
        @Flag(help: "Let the cluster change the role later, to replace an absent voter with a standby.")
        var automatic = false
        @Argument(help: "The address or the ID of the member.") var member: String
        @Argument(help: "The new role.") var role: Role

        func run() async throws {
            try await self.cluster.withCluster { cluster in
                let member = try await cluster.member(named: self.member)
                try await cluster.assign(self.role.value, to: member.id, isAutomatic: self.automatic)
                try show("Node \(member.name) is a \(self.role.value.rawValue).\n")
            }
        }
    }

    /// A role on the command line.
    struct Role: ExpressibleByArgument {
        static var allValueStrings: [String] { DqliteRole.allCases.map(\.rawValue) }

        let value: DqliteRole
        var defaultValueDescription: String { self.value.rawValue }

        init(_ value: DqliteRole) { self.value = value }

        init?(argument: String) {
            guard let value = SettingFormat.role.parse(argument) else { return nil }
            self.value = value
        }
    }
}

/// `dqlite transfer`, which moves the leadership.
struct TransferCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "transfer", abstract: "Make another voter the leader, and wait until it serves clients.")

    @OptionGroup var cluster: ClusterOptions
    @Argument(help: "The address or the ID of the new leader. The default is a healthy voter.") var member: String?

    func run() async throws {
        try await self.cluster.withCluster { cluster in
            var target: UInt64?
            if let member { target = try await cluster.member(named: member).id }
            let leader = try await cluster.transferLeadership(to: target)
            try show("Node \(try await cluster.member(named: "\(leader)").name) is the leader.\n")
        }
    }
}
