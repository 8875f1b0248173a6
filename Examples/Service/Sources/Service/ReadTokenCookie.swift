import Dqlite
import Hummingbird

/// Sets a cookie after each write, so that the client reads its own writes on every copy.
struct ReadTokenCookie: RouterMiddleware {
    typealias Context = BasicRequestContext

    let database: DqliteDatabase

    /// Returns the token of a request. It needs no signature, because a forged token is harmless.
    static func token(of request: Request) -> DqliteReadToken? {
        request.cookies["read-token"].flatMap { DqliteReadToken($0.value) }
    }

    func handle(
        _ request: Request, context: Context, next: (Request, Context) async throws -> Response
    ) async throws -> Response {
        var response = try await next(request, context)
        if request.method != .get {
            response.setCookie(Cookie(name: "read-token", value: "\(self.database.readToken)", path: "/"))
        }
        return response
    }
}
