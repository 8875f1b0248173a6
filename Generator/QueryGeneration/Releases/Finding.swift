/// A way in which a release harms the deployed one.
struct Finding {
    /// The raw value is the name in a line `accept:`.
    enum Kind: String {
        case edited, removed, order, repeatable, schema
        case analysis, fails, meaning, view, null, `enum`, type
        case required, unique, check, reference, lost, replace, copy
    }

    var kind: Kind
    /// The statement, view, column, or constraint, or an empty string for a whole migration.
    var subject: String
    var problem: String
    /// The names of the deployed statements that it affects.
    var statements: [String]

    init(_ kind: Kind, _ subject: String, _ problem: String, _ statements: [String] = []) {
        self.kind = kind
        self.subject = subject
        self.problem = problem
        // The statements of a record share their names.
        var seen: Set<String> = []
        self.statements = statements.filter { seen.insert($0).inserted }
    }

    /// The safe order of releases.
    var advice: String {
        switch self.kind {
        case .edited, .removed: "restore it, and put the change into a new migration"
        case .order: "give it a number after those of the deployed migrations"
        case .repeatable: "add a numbered migration, which can be empty"
        case .schema:
            "change the new migrations so that both end with the same schema, for example with DROP IF EXISTS"
        case .analysis: "test the statement on the new schema, or first deploy a release that splits it"
        case .fails:
            "first deploy a release whose statements work on both schemas, with \"ignored: TABLE.COLUMN\" for a "
                + "column that goes, and then this change"
        case .meaning:
            "first deploy a release that names the table of each column and the columns of each join and of each "
                + "*, and then this change"
        case .view: "keep the deployed view, and give the changed one a new name"
        case .null, .enum: "first deploy this change without storing such a value, and store it in a later release"
        case .type: "add a new column instead, and remove the old one in later releases"
        case .required: "first deploy a release that always stores a value, and then this change, or add a default"
        case .unique, .check: "first deploy a release that obeys the constraint, and then this change"
        case .reference:
            "first deploy a release that obeys the foreign key, and then rely on it; an action such as ON DELETE "
                + "CASCADE lets a deployed DELETE work"
        case .lost: "keep the constraint, or first deploy a release that does not rely on it"
        case .replace: "first deploy a release with ON CONFLICT DO UPDATE instead, and then this change"
        case .copy: "before you deploy, name all columns on both sides of the INSERT that copies the rows"
        }
    }
}
