// The schema edits for CompatibilityTests, each with the finding that it causes.

extension CompatibilityTests {
    private static let vfs = "  string vfs = 3 [(schema.native) = { form: TEXT }];"
    private static let outcome = "  WriteOutcome outcome = 3;"
    private static let sequence = "  uint64 exactly_once_sequence = 9;"

    static let incompatibleFields = [
        SchemaEdit(
            title: "a changed type", edits: [(Self.vfs, "  bytes vfs = 3 [(schema.native) = { form: BLOB }];")],
            at: ("bytes vfs = 3", "bytes"),
            finding:
                "field 3 of OpenRequest changed from `string vfs` (TEXT) to `bytes vfs` (BLOB); a field must keep its "
                + "type"
        ),
        SchemaEdit(
            title: "a changed enumeration", edits: [(Self.outcome, "  ServerRole outcome = 3;")],
            at: ("ServerRole outcome = 3", "ServerRole"),
            finding: "field 3 of FailureResponse changed from `WriteOutcome outcome` (protobuf only) "
                + "to `ServerRole outcome` (protobuf only); a field must keep its type"),
        SchemaEdit(
            title: "a field that becomes repeated", file: "envelope.proto",
            edits: [("  uint64 bytes_needed = 1;", "  repeated uint64 bytes_needed = 1;")],
            at: ("repeated uint64 bytes_needed", "uint64"),
            finding: "field 1 of BlockedResponse changed from `uint64 bytes_needed` (protobuf only) "
                + "to `repeated uint64 bytes_needed` (protobuf only); a field must stay repeated or singular"),
        SchemaEdit(
            title: "a number reused for a field with another type",
            edits: [(Self.outcome, "  string hint = 3;")], at: ("string hint = 3", "3"),
            finding: "field 3 of FailureResponse changed from `WriteOutcome outcome` (protobuf only) "
                + "to `string hint` (protobuf only); a number must not be reused"),
        SchemaEdit(
            title: "a number reused although the old field still exists", file: "envelope.proto",
            edits: [(Self.sequence, "  uint64 exactly_once_sequence = 18;\n  // New.\n  uint64 priority = 9;")],
            at: ("uint64 priority = 9", "9"),
            finding: "field 9 of Request changed from `uint64 exactly_once_sequence` (protobuf only) "
                + "to `uint64 priority` (protobuf only); a number must not be reused"),
        SchemaEdit(
            title: "a changed number", file: "envelope.proto",
            edits: [(Self.sequence, "  uint64 exactly_once_sequence = 18;")],
            at: ("exactly_once_sequence = 18", "18"),
            finding: "`exactly_once_sequence` of Request changed from field 9 to field 18"),
        SchemaEdit(
            title: "two fields that swap their numbers",
            edits: [
                ("uint64 failure_domain = 1 [", "uint64 failure_domain = 2 ["),
                ("uint64 weight = 2 [", "uint64 weight = 1 ["),
            ],
            at: ("uint64 failure_domain = 2", "2"),
            finding: "`failure_domain` of MetadataResponse changed from field 1 to field 2"),
        SchemaEdit(
            title: "a field removed without reserving its number", file: "envelope.proto",
            edits: [
                (
                    "  // Reserved for exactly-once writes: the number of the write in that session, starting at 1.\n",
                    ""
                ),
                (Self.sequence, ""),
            ],
            at: ("message Request {", "Request"),
            finding: "field 9 of Request, `uint64 exactly_once_sequence` (protobuf only), was removed; "
                + "add `reserved 9`"),
        SchemaEdit(
            title: "a native field removed, although its number is reserved",
            edits: [("  // Ignored. go-dqlite sends \"volatile\".\n", ""), (Self.vfs, "  reserved 3;")],
            at: ("message OpenRequest {", "OpenRequest"),
            finding:
                "field 3 of OpenRequest, `string vfs` (TEXT), was removed, but the dqlite encoding needs it; "
                + "keep the field and document it as unused"),
        SchemaEdit(
            title: "a field moved out of its oneof", file: "envelope.proto",
            edits: [
                (
                    "    // The statement failed.\n    FailureResponse failure = 3;\n  }\n",
                    "  }\n  // The statement failed.\n  FailureResponse failure = 3;\n"
                )
            ],
            at: ("  FailureResponse failure = 3;", "failure"),
            finding: "field 3 of BatchResult, `failure`, was in oneof `outcome` and is now outside any oneof"),
        SchemaEdit(
            title: "a number that is no longer reserved", file: "value.proto",
            edits: [("reserved 6 to 8, 14, 15;", "reserved 6, 7, 14, 15;")], at: ("message Value {", "Value"),
            finding: "Value must keep `reserved 6 to 8`"),
        SchemaEdit(
            title: "a reserved number that is used", file: "value.proto",
            edits: [
                ("reserved 6 to 8, 14, 15;", "reserved 6, 7, 14, 15;"),
                (
                    "    // SQLite NULL.",
                    "    // New.\n    bytes zone = 8 [(schema.native) = { form: BLOB }];\n    // SQLite NULL."
                ),
            ],
            at: ("bytes zone = 8", "8"), finding: "number 8 of Value is reserved and must not be used"),
    ]

    static let incompatibleLayouts = [
        SchemaEdit(
            title: "a changed form",
            edits: [
                (
                    "uint32 database_id = 1 [(schema.native) = { form: HALF, padding: 4 }];",
                    "uint32 database_id = 1 [(schema.native) = { form: WORD }];"
                )
            ],
            at: ("uint32 database_id = 1 [(schema.native) = { form: WORD }];", "(schema.native)"),
            finding: "field 1 of DatabaseResponse changed from `uint32 database_id` (HALF, padding 4) "
                + "to `uint32 database_id` (WORD); a field must keep its form in the dqlite encoding"),
        SchemaEdit(
            title: "changed padding", file: "raft.proto",
            edits: [("{ form: BYTE, padding: 3 }", "{ form: BYTE, padding: 7 }")],
            at: ("EntryType type = 2", "(schema.native)"),
            finding: "field 2 of LogEntry changed from `EntryType type` (BYTE, padding 3) "
                + "to `EntryType type` (BYTE, padding 7); a field must keep its form in the dqlite encoding"),
        SchemaEdit(
            title: "a field that is no longer trailing", file: "raft.proto",
            edits: [
                (
                    "uint64 features = 4 [(schema.native) = { form: WORD, trailing: true }];",
                    "uint64 features = 4 [(schema.native) = { form: WORD }];"
                )
            ],
            at: ("uint64 features = 4", "(schema.native)"),
            finding: "field 4 of AppendEntriesResult changed from `uint64 features` (WORD, trailing) "
                + "to `uint64 features` (WORD); a field must keep its form in the dqlite encoding"),
        SchemaEdit(
            title: "a changed constant", file: "command.proto",
            edits: [("{ form: WORD, constant: 1 }", "{ form: WORD, constant: 2 }")],
            at: ("uint64 format = 1", "(schema.native)"),
            finding: "field 1 of SnapshotHeader changed from `uint64 format` (WORD, constant 1) "
                + "to `uint64 format` (WORD, constant 2); a field must keep its form in the dqlite encoding"),
        SchemaEdit(
            title: "a changed first revision",
            edits: [
                (
                    "{ form: WORD, since: 1 }];\n}\n\n// The response to Exec",
                    "{ form: WORD }];\n}\n\n// The response to Exec"
                )
            ],
            at: ("uint64 tail_offset = 4", "(schema.native)"),
            finding: "field 4 of StatementResponse changed from `uint64 tail_offset` (WORD, since 1) "
                + "to `uint64 tail_offset` (WORD); a field must keep its form in the dqlite encoding"),
        SchemaEdit(
            title: "a field removed from the dqlite encoding",
            edits: [("  uint64 weight = 2 [(schema.native) = { form: WORD }];", "  uint64 weight = 2;")],
            at: ("uint64 weight = 2;", "weight"),
            finding: "field 2 of MetadataResponse changed from `uint64 weight` (WORD) "
                + "to `uint64 weight` (protobuf only); a field must keep its form in the dqlite encoding"),
        SchemaEdit(
            title: "native fields in another order",
            edits: [
                ("  // Ignored.\n  uint64 flags = 2 [(schema.native) = { form: WORD }];\n", ""),
                (Self.vfs, Self.vfs + "\n  // Ignored.\n  uint64 flags = 2 [(schema.native) = { form: WORD }];"),
            ],
            at: ("string vfs = 3", "(schema.native)"),
            finding: "`vfs` of OpenRequest moved from after `flags` to after `name`; "
                + "fields must keep their order in the dqlite encoding"),
        SchemaEdit(
            title: "a new native field in a released revision",
            edits: [(Self.vfs, Self.vfs + "\n  // New.\n  uint64 priority = 4 [(schema.native) = { form: WORD }];")],
            at: ("uint64 priority = 4", "(schema.native)"),
            finding: "`priority` is new in the dqlite encoding of OpenRequest, but revision 0 is already released; "
                + "add `since: 1` or `trailing: true`"),
        SchemaEdit(
            title: "a new native field whose first revision is already released",
            edits: [
                (
                    "uint64 tail_offset = 4 [(schema.native) = { form: WORD, since: 1 }];",
                    "uint64 tail_offset = 4 [(schema.native) = { form: WORD, since: 1 }];\n"
                        + "  // New.\n  uint64 priority = 5 [(schema.native) = { form: WORD, since: 1 }];"
                )
            ],
            at: ("uint64 priority = 5", "(schema.native)"),
            finding:
                "`priority` is new in the dqlite encoding of StatementResponse, but revision 1 is already released; "
                + "add `since: 2` or `trailing: true`"),
        SchemaEdit(
            title: "a new native field in a structure that a released message contains",
            edits: [
                (
                    "  string address = 2 [(schema.native) = { form: TEXT }];\n  // Role of the server.\n",
                    "  string address = 2 [(schema.native) = { form: TEXT }];\n  // New.\n"
                        + "  uint64 weight = 4 [(schema.native) = { form: WORD, since: 1 }];\n"
                        + "  // Role of the server.\n"
                )
            ],
            at: ("uint64 weight = 4", "(schema.native)"),
            finding: "`weight` is new in the dqlite encoding of Server, but revision 1 is already released; "
                + "add `since: 2` or `trailing: true`"),
        SchemaEdit(
            title: "a new native field in a message between nodes", file: "raft.proto",
            edits: [
                (
                    "  uint64 last_index = 2 [(schema.native) = { form: WORD }];\n"
                        + "  // Term of the entry at `last_index`.\n"
                        + "  uint64 last_term = 3 [(schema.native) = { form: WORD }];\n}\n\n// Contains the heartbeat",
                    "  uint64 last_index = 2 [(schema.native) = { form: WORD }];\n"
                        + "  // Term of the entry at `last_index`.\n"
                        + "  uint64 last_term = 3 [(schema.native) = { form: WORD }];\n  // New.\n"
                        + "  uint64 reason = 4 [(schema.native) = { form: WORD }];\n}\n\n// Contains the heartbeat"
                )
            ],
            at: ("uint64 reason = 4", "(schema.native)"),
            finding: "`reason` is new in the dqlite encoding of TimeoutNow, but released versions lack it; "
                + "add it at the end with `trailing: true`, or use a new message"),
        SchemaEdit(
            title: "a field added to the dqlite encoding",
            edits: [(Self.outcome, "  WriteOutcome outcome = 3 [(schema.native) = { form: WORD }];")],
            at: ("WriteOutcome outcome = 3", "(schema.native)"),
            finding:
                "`outcome` is new in the dqlite encoding of FailureResponse, but revision 0 is already released; "
                + "add `since: 1` or `trailing: true`"),
    ]

    static let incompatibleMessages = [
        SchemaEdit(
            title: "a lowered revision",
            edits: [
                ("{\n    request: 4, revision: 1, answers", "{ request: 4, answers"),
                ("{ response: 5, revision: 1 }", "{ response: 5 }"),
                (
                    "uint64 tail_offset = 4 [(schema.native) = { form: WORD, since: 1 }]",
                    "uint64 tail_offset = 4 [(schema.native) = { form: WORD }]"
                ),
            ],
            at: ("{ request: 4, answers", "option"),
            finding: "the revision of PrepareRequest changed from 1 to 0"),
        SchemaEdit(
            title: "another response",
            edits: [("{ request: 14, answers: \"EmptyResponse\"", "{ request: 14, answers: \"ResultResponse\"")],
            at: ("request: 14", "option"),
            finding: "the response of RemoveRequest changed from EmptyResponse to ResultResponse"),
        SchemaEdit(
            title: "revision_by_request removed",
            edits: [
                (", revision_by_request: true", ""),
                (
                    "answers: \"ServersResponse\", response_revision: \"format\"",
                    "revision: 1, answers: \"ServersResponse\""
                ),
            ],
            at: ("{ response: 3, revision: 1 }", "option"),
            finding: "revision_by_request of ServersResponse changed from true to false"),
        SchemaEdit(
            title: "other slack", file: "raft.proto", edits: [("slack: 8", "slack: 16")],
            at: ("slack: 16", "option"), finding: "slack of AppendEntries changed from 8 to 16"),
        SchemaEdit(
            title: "padding at the end removed", file: "raft.proto",
            edits: [
                (
                    "message RaftConfiguration {\n  option (schema.native_message) = { padded: true }",
                    "message RaftConfiguration {\n  option (schema.native_message) = {}"
                )
            ],
            at: ("native_message) = {}", "option"),
            finding: "padded of RaftConfiguration changed from true to false"),
        SchemaEdit(
            title: "another number", file: "command.proto", edits: [("{ command: 4 }", "{ command: 5 }")],
            at: ("{ command: 5 }", "option"),
            finding: "CheckpointCommand changed from command 4 to command 5"),
        SchemaEdit(
            title: "a number reused for another message", file: "raft.proto",
            edits: [
                ("{ raft: 6 }", "{ raft: 7 }"),
                (
                    "// A server in a cluster configuration.",
                    "// New.\nmessage Ping {\n  option (schema.native_message) = { raft: 6 };\n\n  // Any.\n"
                        + "  uint64 token = 1 [(schema.native) = { form: WORD }];\n}\n\n"
                        + "// A server in a cluster configuration."
                ),
            ],
            at: ("{ raft: 6 }", "option"),
            finding: "raft message 6 changed from TimeoutNow to Ping; a number must not be reused"),
        SchemaEdit(
            title: "a renamed message", file: "command.proto",
            edits: [("message UndoCommand", "message RevertCommand")], at: nil,
            finding: "UndoCommand (command 3) was removed, but released versions send it"),
        SchemaEdit(
            title: "a frame removed", file: "command.proto",
            edits: [("  option (schema.native_message) = { command: 3 };\n\n", "")],
            at: ("message UndoCommand {", "UndoCommand"),
            finding: "UndoCommand changed from command 3 to a plain structure"),
        SchemaEdit(
            title: "a command removed", file: "command.proto",
            edits: [(undoCommand, "")], at: nil,
            finding: "UndoCommand (command 3) was removed, but released versions send it"),
        SchemaEdit(
            title: "a structure of the log files removed", file: "storage.proto", edits: [(entriesRecord, "")], at: nil,
            finding: "EntriesRecord was removed, but released versions use it"),
        SchemaEdit(
            title: "a message removed from the dqlite encoding", file: "storage.proto",
            edits: [
                (
                    "  option (schema.native_message) = {};\n\n  // Index of the first entry.",
                    "  // Index of the first entry."
                ),
                (
                    "  uint64 first_index = 1 [(schema.native) = { form: WORD }];\n  // Number of",
                    "  uint64 first_index = 1;\n  // Number of"
                ),
                ("uint64 entry_count = 2 [(schema.native) = { form: WORD }];", "uint64 entry_count = 2;"),
            ],
            at: ("message EntriesRecord {", "EntriesRecord"),
            finding: "EntriesRecord (a plain structure) was removed from the dqlite encoding"),
    ]

    static let incompatibleEnumerations = [
        SchemaEdit(
            title: "a changed number", edits: [("SERVER_ROLE_SPARE = 2", "SERVER_ROLE_SPARE = 3")],
            at: ("SERVER_ROLE_SPARE = 3", "SERVER_ROLE_SPARE"),
            finding: "SERVER_ROLE_SPARE of ServerRole changed from 2 to 3; a value must keep its number"),
        SchemaEdit(
            title: "values that swap their numbers",
            edits: [
                ("SERVER_ROLE_SPARE = 2", "SERVER_ROLE_SPARE = 1"),
                ("SERVER_ROLE_STANDBY = 1", "SERVER_ROLE_STANDBY = 2"),
            ],
            at: ("SERVER_ROLE_SPARE = 1", "SERVER_ROLE_SPARE"),
            finding:
                "value 1 of ServerRole changed from SERVER_ROLE_STANDBY to SERVER_ROLE_SPARE; a number must not be "
                + "reused"
        ),
        SchemaEdit(
            title: "a value removed",
            edits: [("  // Receives nothing until it is promoted.\n  SERVER_ROLE_SPARE = 2;\n", "")],
            at: ("enum ServerRole {", "ServerRole"),
            finding: "value 2 of ServerRole, SERVER_ROLE_SPARE, was removed; add `reserved 2`"),
        SchemaEdit(
            title: "an enumeration removed",
            edits: [
                (Self.outcome, "  uint32 outcome = 3;"), (writeOutcome, ""),
            ], at: nil, finding: "WriteOutcome was removed, but released versions use it"),
    ]

    static let renames = [
        SchemaEdit(
            title: "a field", edits: [("string vfs = 3", "string file_system = 3")],
            at: ("string file_system = 3", "file_system"),
            finding: "field 3 of OpenRequest was renamed from `vfs` to `file_system`; this breaks source only"),
        SchemaEdit(
            title: "a field that contains the number of elements of another field", file: "command.proto",
            edits: [
                ("uint32 page_count = 5", "uint32 number_of_pages = 5"),
                ("count: \"page_count\"", "count: \"number_of_pages\""),
            ],
            at: ("uint32 number_of_pages = 5", "number_of_pages"),
            finding:
                "field 5 of FramesCommand was renamed from `page_count` to `number_of_pages`; this breaks source only"),
        SchemaEdit(
            title: "a value", edits: [("SERVER_ROLE_SPARE = 2", "SERVER_ROLE_IDLE = 2")],
            at: ("SERVER_ROLE_IDLE = 2", "SERVER_ROLE_IDLE"),
            finding: "value 2 of ServerRole was renamed from SERVER_ROLE_SPARE to SERVER_ROLE_IDLE; "
                + "this breaks source only"),
        SchemaEdit(
            title: "a oneof", file: "value.proto", edits: [("oneof kind {", "oneof content {")],
            at: ("oneof content {", "content"),
            finding: "oneof `kind` of Value was renamed to `content`; this breaks source only"),
    ]

    static let additions = [
        SchemaEdit(
            title: "a protobuf-only field",
            edits: [(Self.outcome, Self.outcome + "\n  // New.\n  uint64 line = 5;")],
            at: ("uint64 line = 5", "line"), finding: "field 5 of FailureResponse, `line`, is new"),
        SchemaEdit(
            title: "a native field in a new revision",
            edits: [
                ("{ request: 1, ", "{ request: 1, revision: 1, "), ("{ response: 2 }", "{ response: 2, revision: 1 }"),
                (
                    "uint64 heartbeat_timeout = 1 [(schema.native) = { form: WORD }];",
                    "uint64 heartbeat_timeout = 1 [(schema.native) = { form: WORD }];\n"
                        + "  // New.\n  uint64 version = 2 [(schema.native) = { form: WORD, since: 1 }];"
                ),
            ],
            at: ("uint64 version = 2", "version"), finding: "field 2 of WelcomeResponse, `version`, is new"),
        SchemaEdit(
            title: "a new revision",
            edits: [
                ("{ request: 1, ", "{ request: 1, revision: 1, "), ("{ response: 2 }", "{ response: 2, revision: 1 }"),
            ],
            at: ("{ response: 2, revision: 1 }", "option"),
            finding: "revision 1 of WelcomeResponse is new"),
        SchemaEdit(
            title: "a trailing native field",
            edits: [
                (
                    Self.vfs,
                    Self.vfs + "\n  // New.\n  uint64 priority = 4 [(schema.native) = { form: WORD, trailing: true }];"
                )
            ],
            at: ("uint64 priority = 4", "priority"), finding: "field 4 of OpenRequest, `priority`, is new"),
        SchemaEdit(
            title: "a message with a number", file: "command.proto",
            edits: [
                (
                    "// The start of a Raft snapshot",
                    "// New.\nmessage VacuumCommand {\n  option (schema.native_message) = { command: 5 };\n\n"
                        + "  // Name.\n  string name = 1 [(schema.native) = { form: TEXT }];\n}\n\n"
                        + "// The start of a Raft snapshot"
                )
            ],
            at: ("message VacuumCommand", "VacuumCommand"), finding: "VacuumCommand, command 5, is new"),
        SchemaEdit(
            title: "an enumeration value",
            edits: [("  SERVER_ROLE_SPARE = 2;", "  SERVER_ROLE_SPARE = 2;\n  // New.\n  SERVER_ROLE_WITNESS = 3;")],
            at: ("SERVER_ROLE_WITNESS = 3", "SERVER_ROLE_WITNESS"),
            finding: "SERVER_ROLE_WITNESS of ServerRole is new"),
        SchemaEdit(
            title: "a member of a oneof", file: "value.proto",
            edits: [
                (
                    "    // SQLite NULL.",
                    "    // New.\n    bytes zone = 12 [(schema.native) = { form: BLOB }];\n    // SQLite NULL."
                )
            ],
            at: ("bytes zone = 12", "zone"),
            finding: "field 12 of Value, `zone`, is new; released versions cannot read it, "
                + "so send it only on request"),
    ]

    static let retirements = [
        SchemaEdit(
            title: "a protobuf-only field whose number is now reserved", file: "envelope.proto",
            edits: [
                (
                    "  // Reserved for exactly-once writes: the number of the write in that session, starting at 1.\n",
                    ""
                ),
                (Self.sequence, "  reserved 9;\n  reserved \"exactly_once_sequence\";"),
            ],
            finding: "field 9 of Request, `uint64 exactly_once_sequence` (protobuf only), was removed and reserved; "
                + "check that no released version needs it"),
        SchemaEdit(
            title: "a protobuf-only message and the field that contained it", file: "envelope.proto",
            edits: [
                (
                    "    // Reserved for running several statements in one request.\n",
                    ""
                ),
                ("    BatchRequest batch = 13;\n", ""),
                (
                    "message BatchRequest {\n"
                        + "  option (schema.native_message) = { protobuf_only: true, answers: \"BatchResponse\", "
                        + "right: CONNECT };\n\n"
                        + "  // The statements, which run in order.\n"
                        + "  repeated ExecSQLRequest statements = 1;\n"
                        + "  // Whether all statements run in one transaction.\n  bool atomic = 2;\n}\n", ""
                ),
                ("  // The request itself.", "  reserved 13;\n  // The request itself."),
            ],
            finding: "field 13 of Request, `BatchRequest batch` (protobuf only), was removed and reserved; "
                + "check that no released version needs it"),
        SchemaEdit(
            title: "an enumeration value whose number is now reserved",
            edits: [("  // Receives nothing until it is promoted.\n  SERVER_ROLE_SPARE = 2;\n", "  reserved 2;\n")],
            finding: "value 2 of ServerRole, SERVER_ROLE_SPARE, was removed and reserved; "
                + "check that no released version needs it"),
        SchemaEdit(
            title: "another comment", edits: [("// Opens a database for", "// Opens the database for")], finding: ""),
    ]

    private static let writeOutcome = """
        // The outcome of a write whose request failed.
        enum WriteOutcome {
          // The node did not report the outcome.
          WRITE_OUTCOME_UNSPECIFIED = 0;
          // The write was not committed and will not be.
          WRITE_OUTCOME_NOT_COMMITTED = 1;
          // The write was committed.
          WRITE_OUTCOME_COMMITTED = 2;
          // The write may have been committed, or may still be.
          WRITE_OUTCOME_UNKNOWN = 3;
        }
        """
    private static let undoCommand = """
        // Discards pages of an unfinished transaction.
        message UndoCommand {
          option (schema.native_message) = { command: 3 };

          // Number of the transaction.
          uint64 transaction_id = 1 [(schema.native) = { form: WORD }];
        }
        """
    private static let entriesRecord = """
        message EntriesRecord {
          option (schema.native_message) = {};

          // Index of the first entry.
          uint64 first_index = 1 [(schema.native) = { form: WORD }];
          // Number of entries.
          uint64 entry_count = 2 [(schema.native) = { form: WORD }];
        }
        """
}
