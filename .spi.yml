# Tells the Swift Package Index which API references to build. It uses Linux, where the package is tested.
version: 1
builder:
  configs:
    - platform: linux
      documentation_targets: [Dqlite, DqliteClient]
