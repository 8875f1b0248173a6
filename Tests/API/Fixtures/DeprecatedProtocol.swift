// A program that was written for the first release.

import DqliteProtocol
import DqliteWire

func header<Message: RequestMessage>(of _: Message) -> UInt8 { Message.code.rawValue }
func bytes(of message: some ProtobufEncodable) -> [UInt8] { message.protobufBytes() }

func messages(reader: inout WordReader, protobuf: ProtobufReader) throws {
    let _: [RequestDescription] = RequestCode.all
    let _: ResponseDescription? = RowsResponse.code.details
    let _: RequestCode? = try Request.Body(dqlite: &reader, code: RequestCode.open.rawValue, revision: 0)?.code
    let _: ResponseCode? = try Response.Body(dqlite: &reader, code: 3, revision: 0, askedRevision: 1)?.code
    _ = (Request.criticalFields.contains(15), protobuf.countOfNeighbours(10), [1].map(RoundMark.init(round:)))
    _ = NodeIdentity.init(checksum:nodeID:address:)
}
