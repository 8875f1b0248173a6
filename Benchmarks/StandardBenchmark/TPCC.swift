import Dqlite

/// A transaction of TPC-C's mix, in a random district. Benchmarks/StandardClient/tpcc.c has the same steps.
struct TPCC {
    private struct UnknownItem: Error {}

    private struct Line {
        var item: Int
        var supplier: Int
        var quantity: Int
    }

    private enum Customer {
        case id(Int)
        case lastName(String)
    }

    private static let warehouses = 4
    private static let customers = 1000
    private static let lastNames = 333
    private static let items = 33_333
    private static let syllables = ["BAR", "OUGHT", "ABLE", "PRI", "PRES", "ESE", "ANTI", "CALLY", "ATION", "EING"]

    private let warehouse: Int
    private let district: Int

    init(_ random: inout Random) {
        self.warehouse = random.number(1...Self.warehouses)
        self.district = random.number(1...10)
    }

    func run(on database: some DqliteQueryable, _ random: inout Random) async throws {
        switch random.number(1...100) {
        case ...45: try await self.newOrder(on: database, &random)
        case ...88: try await self.payment(on: database, &random)
        case ...92: try await self.orderStatus(on: database, of: Self.customer(&random))
        case ...96: try await self.delivery(on: database, carrier: random.number(1...10))
        default: try await self.stockLevel(on: database, threshold: random.number(10...20))
        }
    }

    private func newOrder(on database: some DqliteQueryable, _ random: inout Random) async throws {
        let customer: Int = random.skewed(1023, 1...Self.customers)
        var lines: [Line] = (0..<random.number(5...15)).map { _ in
            Line(
                item: random.skewed(8191, 1...Self.items),
                supplier: random.chance(percent: 1) ? self.otherWarehouse(&random) : self.warehouse,
                quantity: random.number(1...10))
        }
        if random.chance(percent: 1) { lines[lines.count - 1].item = Self.items + 1 }
        // PostgreSQL needs this order to avoid deadlocks.
        lines.sort { ($0.item, $0.supplier) < ($1.item, $1.supplier) }
        do {
            let order: Int = try await database.write { try await self.order(lines, for: customer, in: $0) }
            try Ledger.shared?.record("order \(self.warehouse) \(self.district) \(order) \(customer) \(lines.count)")
        } catch is UnknownItem {
            // The specification counts an order that is rolled back as a completed transaction.
        }
    }

    /// Returns the number of the order.
    private func order(_ lines: [Line], for customer: Int, in transaction: DqliteTransaction) async throws -> Int {
        _ = try await transaction.warehouseTax(warehouse: self.warehouse)
        let order: Int =
            try await transaction.takeOrderNumber(warehouse: self.warehouse, district: self.district).nextOrder - 1
        _ = try await transaction.customerTerms(warehouse: self.warehouse, district: self.district, customer: customer)
        try await transaction.addOrder(
            warehouse: self.warehouse, district: self.district, order: order, customer: customer,
            lineCount: lines.count, allLocal: lines.allSatisfy { $0.supplier == self.warehouse } ? 1 : 0)
        try await transaction.addNewOrder(warehouse: self.warehouse, district: self.district, order: order)
        for (number, line) in zip(1..., lines) {
            guard let item = try await transaction.item(item: line.item) else { throw UnknownItem() }
            let stock: StockForUpdateRow = try await transaction.stockForUpdate(
                start: self.district * 24 - 23, warehouse: line.supplier, item: line.item)
            let rest: Int = stock.quantity - line.quantity
            try await transaction.takeStock(
                rest: rest < 10 ? rest + 91 : rest, quantity: line.quantity,
                remote: line.supplier == self.warehouse ? 0 : 1, warehouse: line.supplier, item: line.item)
            try await transaction.addOrderLine(
                warehouse: self.warehouse, district: self.district, order: order, number: number, item: line.item,
                supplier: line.supplier, quantity: line.quantity, amount: line.quantity * item.price,
                label: stock.label)
        }
        return order
    }

    private func payment(on database: some DqliteQueryable, _ random: inout Random) async throws {
        let isRemote: Bool = random.chance(percent: 15)
        let warehouse: Int = isRemote ? self.otherWarehouse(&random) : self.warehouse
        let district: Int = isRemote ? random.number(1...10) : self.district
        let customer: Customer = Self.customer(&random)
        let amount: Int = random.number(100...500_000)
        try await database.write { transaction in
            let paidWarehouse: PayWarehouseRow = try await transaction.payWarehouse(
                amount: amount, warehouse: self.warehouse)
            let paidDistrict: PayDistrictRow = try await transaction.payDistrict(
                amount: amount, warehouse: self.warehouse, district: self.district)
            let id: Int = try await Self.find(customer, warehouse: warehouse, district: district, in: transaction)
            let charged: ChargeCustomerRow = try await transaction.chargeCustomer(
                amount: amount, warehouse: warehouse, district: district, customer: id)
            if charged.credit == "BC" {
                let note = "\(id) \(district) \(warehouse) \(self.district) \(self.warehouse) \(amount) "
                _ = try await transaction.noteBadCredit(
                    note: note, warehouse: warehouse, district: district, customer: id)
            }
            try await transaction.addHistory(
                customerWarehouse: warehouse, customerDistrict: district, customer: id, warehouse: self.warehouse,
                district: self.district, amount: amount, notes: "\(paidWarehouse.name)    \(paidDistrict.name)")
        }
    }

    private func orderStatus(on database: some DqliteQueryable, of customer: Customer) async throws {
        try await database.read { transaction in
            let id: Int = try await Self.find(
                customer, warehouse: self.warehouse, district: self.district, in: transaction)
            _ = try await transaction.customerBalance(warehouse: self.warehouse, district: self.district, customer: id)
            let order: LastOrderRow = try await transaction.lastOrder(
                warehouse: self.warehouse, district: self.district, customer: id)
            _ = try await transaction.orderLines(warehouse: self.warehouse, district: self.district, order: order.id)
                .collect()
        }
    }

    private func delivery(on database: some DqliteQueryable, carrier: Int) async throws {
        try await database.write { transaction in
            for district in 1...10 {
                let oldest: Int? = try await transaction.oldestNewOrderForUpdate(
                    warehouse: self.warehouse, district: district)
                guard let order = oldest else { continue }
                try await transaction.removeNewOrder(warehouse: self.warehouse, district: district, order: order)
                let customer: Int = try await transaction.setCarrier(
                    carrier: carrier, warehouse: self.warehouse, district: district, order: order)
                try await transaction.deliverLines(warehouse: self.warehouse, district: district, order: order)
                let total: Int = try await transaction.orderTotal(
                    warehouse: self.warehouse, district: district, order: order)
                try await transaction.creditCustomer(
                    amount: total, warehouse: self.warehouse, district: district, customer: customer)
            }
        }
    }

    private func stockLevel(on database: some DqliteQueryable, threshold: Int) async throws {
        try await database.read { transaction in
            let next: Int = try await transaction.nextOrderNumber(warehouse: self.warehouse, district: self.district)
            _ = try await transaction.countLowStock(
                warehouse: self.warehouse, district: self.district, first: next - 20, last: next - 1,
                threshold: threshold)
        }
    }

    private func otherWarehouse(_ random: inout Random) -> Int {
        (self.warehouse + random.number(0...Self.warehouses - 2)) % Self.warehouses + 1
    }

    private static func customer(_ random: inout Random) -> Customer {
        guard random.chance(percent: 60) else { return .id(random.skewed(1023, 1...Self.customers)) }
        let number: Int = random.skewed(255, 0...Self.lastNames - 1)
        return .lastName(Self.syllables[number / 100] + Self.syllables[number / 10 % 10] + Self.syllables[number % 10])
    }

    /// Returns the ID of a customer. Of several with the same last name, it chooses the middle one.
    private static func find(
        _ customer: Customer, warehouse: Int, district: Int, in transaction: DqliteTransaction
    ) async throws -> Int {
        switch customer {
        case .id(let id): return id
        case .lastName(let name):
            let ids: [Int] = try await transaction.customersNamed(warehouse: warehouse, district: district, name: name)
                .collect()
            return ids[(ids.count - 1) / 2]
        }
    }
}
