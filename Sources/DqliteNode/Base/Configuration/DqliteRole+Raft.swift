import DqliteRaft

extension DqliteRole {
    init(_ role: Configuration.Role) {
        switch role {
        case .voter: self = .voter
        case .standBy: self = .standby
        case .spare: self = .spare
        }
    }

    var server: Configuration.Role {
        switch self {
        case .voter: .voter
        case .standby: .standBy
        case .spare: .spare
        }
    }
}
