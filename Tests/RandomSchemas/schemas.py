"""Writes random files for the schema, and fills messages with random values."""

import struct

SCALARS = "double float int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string bytes"
# Keywords and macros of Swift and C, and names that generated code has for its own purposes.
MEMBERS = """and any any_body as async bool case class count default description do each earlier element else errno
    false func hash if in init inout is key kind let member message new_value nil operator optional_value packed_size
    part protocol raw_value reader repeat rethrows self size some st_mtime static stdin subscript super switch throws
    true try type unix value var where writer""".split()
TYPES = """Any Body Data Element Error Float Inner Item Key KindCase Protocol ProtobufKey Request Type Value
    AnyKind""".split()


class Writer:
    """Writes one file. Its top-level messages have names such as `Public3`."""

    def __init__(self, random, prefix, rejected):
        self.random, self.prefix, self.rejected = random, prefix, rejected
        # Only types that are complete can be used, so no message contains itself.
        self.types = {"Value": 1}

    def names(self, pool):
        pool = [name for name in pool if name not in self.rejected]
        return iter(self.random.sample(pool, len(pool)))

    def enumeration(self, path, name):
        prefix = "".join("_" * (letter.isupper() and index > 0) + letter for index, letter in enumerate(name)).upper()
        numbers, names = [0, *self.random.sample([1, 2, 127, 128, 70000, 2**31 - 1], 3)], self.names(MEMBERS)
        self.types[path + name] = 0
        values = [f"// A value.\n{prefix}_{next(names).upper()} = {number};" for number in numbers]
        return ["// An enumeration.", f"enum {name} {{", *values, "}"]

    def message(self, path, name):
        random, lines, names, types = self.random, [], self.names(MEMBERS), self.names(TYPES)
        for _ in range(random.randrange(3) if path.count(".") < 2 else 0):
            lines += random.choice([self.message, self.enumeration])(f"{path}{name}.", next(types))
        # The generated code writes oneofs last, and other implementations write fields in the order of their numbers.
        numbers = iter(sorted(random.sample([*range(1, 40), 2047, 2048, 2**29 - 1], 20)))
        depths = [0]

        def field(label):
            shallow = [name for name, depth in self.types.items() if depth < 4]
            kind = random.choice(shallow if random.random() < 0.3 else SCALARS.split())
            depths.append(self.types.get(kind, 0))
            kind = f".dqlite.{kind}" if kind in self.types else kind
            return f"// A field.\n{label}{kind} {next(names)} = {next(numbers)};"

        fields = [field(random.choice(["", "", "repeated ", "optional "])) for _ in range(random.randrange(8))]
        lines += random.sample(fields, len(fields))
        for _ in range(random.randrange(3)):
            lines += ["// A oneof.", f"oneof {next(names)} {{", *(field("") for _ in range(random.randint(1, 4))), "}"]
        self.types[path + name] = max(depths) + 1
        return ["// A message.", f"message {name} {{", *lines, "}"]

    def file(self, count):
        lines = ["// A file.", 'syntax = "proto3";', "package dqlite;", 'import "dqlite/value.proto";']
        for number in range(count):
            lines += self.message("", f"{self.prefix}{number}")
        return "\n".join(lines) + "\n"


def scalar(field, random):
    if field.cpp_type == field.CPPTYPE_ENUM:
        return random.choice(field.enum_type.values).number
    if field.cpp_type == field.CPPTYPE_STRING:
        text = "".join(random.choices("ab €😀", k=random.choice([0, 1, 5, 130])))
        return text if field.type == field.TYPE_STRING else text.encode()
    if field.cpp_type in [field.CPPTYPE_DOUBLE, field.CPPTYPE_FLOAT]:
        return random.choice([0.0, 1.5, -2.0**100, float("inf"), random.randrange(-999, 999) / 8])
    if field.cpp_type == field.CPPTYPE_BOOL:
        return field.name == "null" or random.random() < 0.7
    bits = 32 if field.cpp_type in [field.CPPTYPE_INT32, field.CPPTYPE_UINT32] else 64
    low = -(2 ** (bits - 1)) if field.cpp_type in [field.CPPTYPE_INT32, field.CPPTYPE_INT64] else 0
    return random.choice([0, 1, low, low + 2**bits - 1, low + random.getrandbits(bits), random.getrandbits(14)])


def fill(message, random):
    """Sets random fields. Returns all numbers, bits of real numbers, and bytes in them."""
    leaves = []
    is_value = message.DESCRIPTOR.name == "Value" and not message.DESCRIPTOR.containing_type
    members = [random.choice([*oneof.fields, *[None] * (not is_value)]) for oneof in message.DESCRIPTOR.oneofs]
    for field in message.DESCRIPTOR.fields:
        if field.containing_oneof and field not in members:
            continue
        target, is_list = getattr(message, field.name), field.label == field.LABEL_REPEATED
        for _ in range(random.randrange(3) if is_list else 1):
            if field.message_type:
                inner = target.add() if is_list else target
                inner.SetInParent()
                leaves += fill(inner, random)
                continue
            value = scalar(field, random)
            target.append(value) if is_list else setattr(message, field.name, value)
            if isinstance(value, float):
                leaves += struct.unpack("<Q", struct.pack("<d", value))
            elif isinstance(value, (str, bytes)):
                leaves += value.encode() if isinstance(value, str) else value
            elif field.name != "null":
                leaves.append(int(value))
    return leaves
