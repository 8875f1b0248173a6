// The parts of the C++ library that BoringSSL uses most. See scripts/swift-debug.
#include <algorithm>
#include <array>
#include <atomic>
#include <iterator>
#include <memory>
#include <optional>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
