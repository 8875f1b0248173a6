import Foundation
import NodeProcess
import TestTraits
import Testing

/// Tests how the import tells data from titles, headers, and totals.
@Suite(.exclusive, .timeLimit(.minutes(5)))
struct CSVHeaderTests {
    @Test(arguments: [false, true]) func titleIsSkippedAndReported(isNew: Bool) async throws {
        try await Node.with { node in
            let table = CSVTable.people(node, isNew: isNew)
            let (rows, anna) = ("email,city,name\na@example.com,Oslo,Anna\n", "('Anna', 'a@example.com', 'Oslo')")
            try await table.expect("Customer list,,\n" + rows, stores: anna, reporting: "the title in line 1\n")
            try await table.expect("City\n\n,As of May,\n" + rows, stores: anna, reporting: "title in lines 1 to 3\n")
            try await table.expect("Customers, May\n" + rows.replacing(",", with: ";"), stores: anna)
            try await table.expect("\"List\",\"\",\"\"\n\"\",\"\",\"\"\n" + rows, stores: anna)
            try await table.expect("List,May,\n" + rows, "--skip 1", stores: anna)
        }
    }

    @Test func fileWithoutNamesNeedsAnOption() async throws {
        try await Node.with { node in
            let table = CSVTable.people(node)
            try await table.expect("E-Mail,Full name,Town\na,b,c\n", failsIn: 1, "no row names the columns")
            try await table.expect("List,,\nE-Mail,Full name,Town\na,b,c\n", failsIn: 2, "no row names the columns")
            try await table.expect("City,,\nemail,cty,name\na,b,c\n", failsIn: 2, "no column \"cty\"")
            try await table.expect("a,b,c\n", "--no-header", stores: "('a', 'b', 'c')")
            try await table.expect("x,y,z\na,,\nb,city,c\n", "--skip 1", stores: "('a', '', ''), ('b', 'city', 'c')")
            try await table.expect("x,y,z\na,,\ncity,,\n", "--skip 1", failsIn: 3, "a header or data")
            try await table.expect(",name,email,city\n,a,b,c\n", stores: "('a', 'b', 'c')")
            try await table.expect(",name,email,city\n0,a,b,c\n", failsIn: 2, "no name in the header")
        }
    }

    @Test func newTableLosesNoRowToItsHeader() async throws {
        try await Node.with { node in
            let table = CSVTable(
                node: node, columns: "land TEXT, `2020` TEXT", row: "land || quote(`2020`)", isNew: true)
            try await table.expect("Anna,31\nBob,45\n", failsIn: 1, "the number 31")
            try await table.expect("land,2020\nNO,5\n", "--header", stores: "('NO', '5')")
            try await table.expect("name\nSmith, Anna\nDoe, Bob\n", failsIn: 2, "may not name the columns")
            try await table.expect("name\nAnna\nSmith,Bob\n", failsIn: 3, "may not name the columns")
            try await table.expect(",city\nAnna,Oslo\nBob,Bern\n", failsIn: 2, "may not name the columns")
            try await table.expect("Person,,Place\nfirst,last,city\na,b,c\n", failsIn: 1, "may not name the columns")
            try await table.expect("price\n12,50\n0,99\n", failsIn: 2, "--separator")
        }
    }

    @Test func secondHeaderAndTotalAreNoData() async throws {
        try await Node.with { node in
            let table = CSVTable.amounts(node, "TEXT")
            try await table.expect("\u{feff}name,n\na,1\n\u{feff}name,n\nb,2\n", failsIn: 3, "repeats the header")
            try await table.expect("\"name\",n\na,1\n\u{feff}\"name\",n\n", failsIn: 3, "repeats the header")
            try await table.expect("\u{feff}a,1\n\u{feff}\"b\",2\n", "--no-header", stores: "('a', 1), ('b', 2)")
            try await table.expect("name,n\na,1\nb,2\nTotal,3\n", failsIn: 4, "the sum of the others")
            try await table.expect("name,n\nname,n\nTotal,3\n", "--header", stores: "('name', 'n'), ('Total', 3)")
        }
    }

    @Test func spacesAfterSeparatorsAreNoData() async throws {
        try await Node.with { node in
            let table = CSVTable.amounts(node, "TEXT")
            try await table.expect("\"Anna\", \"Oslo, NO\"\n", "--no-header", stores: "('Anna', 'Oslo, NO')")
            try await table.expect("name, n\na, b\nc, \" d\"\n, \n", stores: "('a', 'b'), ('c', ' d')")
            try await table.expect("name,n\n a, b\n", stores: "(' a', ' b')")
            try await table.expect("name, n\na, b\n", "--raw", stores: "('a', ' b')")
        }
    }
}
