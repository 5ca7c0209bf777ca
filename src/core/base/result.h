// Result<T>: a value or an Error; what every fallible function of this project returns.
//
// Thread safety: as its T. Ownership: by value. No function of this project throws across a module's edge.
//
//   Result<Plan> plan_file(const std::string& path) {
//     TIDELINE_TRY(const Graph graph, load_graph(path));
//     return make_plan(graph);
//   }
#pragma once

#include <cstdint>
#include <new>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace tideline {

// Says what the caller can do. The numbers travel on the wire (docs/internals/protocol.md) and never change.
enum class ErrorCode : std::uint16_t {
  kInvalidArgument = 1,    // the request or file is wrong: correct it
  kNotFound = 2,           // the named thing does not exist: name another
  kUnsupported = 3,        // right, but not by this build or node: choose another backend, planner or node
  kOverloaded = 4,         // a limit is reached: retry later or raise the limit
  kDisconnected = 5,       // the peer is gone or does not answer: reconnect or plan again
  kCorrupt = 6,            // the bytes are damaged or hostile: drop them
  kInternal = 7,           // a defect of this project: report it
  kDeadlineExceeded = 8,   // time ran out: allow more or plan again
  kCancelled = 9,          // the caller gave up
  kInfeasible = 10,        // no plan or schedule satisfies the limits: relax one
  kUnauthenticated = 11,   // a certificate or token is missing or not accepted: correct the trust folder
  kPermissionDenied = 12,  // the proven identity may not do this: use a certificate with another role or name
};
inline constexpr ErrorCode kLastErrorCode = ErrorCode::kPermissionDenied;

std::string_view to_string(ErrorCode code);

// Tells apart errors with the same code where a caller reacts differently. Its numbers are internal; zero means none.
enum class ErrorReason : std::uint16_t;
// "draining", "other_version"; empty for none. Other processes know a reason by this name.
std::string_view to_string(ErrorReason reason);

struct FilePlace {
  std::string file;
  std::uint32_t line = 0;  // from 1; 0: unknown
  std::uint32_t column = 0;
  std::string key = {};  // "nodes[1].tier"
  bool operator==(const FilePlace&) const = default;
};

// `message` is the whole text for people. Programs use the other fields, and never search it.
struct [[nodiscard]] Error {
  ErrorCode code = ErrorCode::kInternal;
  // One sentence: what was expected, what was found, which setting to change.
  std::string message;
  ErrorReason reason = {};
  std::string node = {};  // The node that has refused or cannot be used; empty if none is known.
  // The functions below add these to the message, and keep the fields in step.
  std::string fix = {};
  std::optional<FilePlace> place = {};
  std::string cause = {};  // read it with cause_of()
  bool operator==(const Error&) const = default;
};

// "context: message".
Error with_context(Error error, std::string_view context);
// "message; fix". An error that has a fix keeps it, because the layer that found the fault knows best.
Error with_fix(Error error, std::string_view fix);
// "file:line:column: key: message". An error that has a place keeps it as its field.
Error with_place(Error error, FilePlace place);
// The message without what these three have added.
const std::string& cause_of(const Error& error);

// Ends the program: a value was taken from a Result that holds an error, or the other way round, which is a defect of the caller.
[[noreturn]] void wrong_side_of_result(const Error* error);

// Written out, not a std::variant: hundreds of types come in a Result, and each variant costs the compiler some twenty templates.
template <typename T>
class [[nodiscard]] Result {
 public:
  Result(T value) : value_(std::move(value)), has_value_(true) {}       // NOLINT: implicit by design, as std::expected
  Result(Error error) : error_(std::move(error)), has_value_(false) {}  // NOLINT
  Result(const Result& other) : has_value_(other.has_value_) {
    if (has_value_) {
      ::new (&value_) T(other.value_);
    } else {
      ::new (&error_) Error(other.error_);
    }
  }
  Result(Result&& other) noexcept(std::is_nothrow_move_constructible_v<T>) : has_value_(other.has_value_) { take(other); }
  Result& operator=(Result other) noexcept(std::is_nothrow_move_constructible_v<T>) {
    destroy();
    has_value_ = other.has_value_;
    take(other);
    return *this;
  }
  ~Result() { destroy(); }

  bool has_value() const { return has_value_; }
  explicit operator bool() const { return has_value_; }

  // REQUIRES: has_value().
  T& value() & { return check(true), value_; }
  const T& value() const& { return check(true), value_; }
  T&& value() && { return check(true), std::move(value_); }
  T& operator*() & { return value(); }
  const T& operator*() const& { return value(); }
  T&& operator*() && { return std::move(*this).value(); }
  T* operator->() { return &value(); }
  const T* operator->() const { return &value(); }

  // REQUIRES: !has_value().
  const Error& error() const& { return check(false), error_; }
  Error&& error() && { return check(false), std::move(error_); }

 private:
  void take(Result& other) {
    if (has_value_) {
      ::new (&value_) T(std::move(other.value_));
    } else {
      ::new (&error_) Error(std::move(other.error_));
    }
  }
  void destroy() {
    if (has_value_) {
      value_.~T();
    } else {
      error_.~Error();
    }
  }

  void check(bool wants_value) const {
    if (has_value_ != wants_value) wrong_side_of_result(has_value_ ? nullptr : &error_);
  }

  union {
    T value_;
    Error error_;
  };
  bool has_value_;
};

template <>
class [[nodiscard]] Result<void> {
 public:
  Result() = default;
  Result(Error error) : error_(std::move(error)), ok_(false) {}  // NOLINT

  bool has_value() const { return ok_; }
  explicit operator bool() const { return ok_; }
  void value() const {}
  const Error& error() const& { return error_; }
  Error&& error() && { return std::move(error_); }

 private:
  Error error_;
  bool ok_ = true;
};

using Status = Result<void>;

}  // namespace tideline

#define TIDELINE_CONCAT_(a, b) a##b
#define TIDELINE_CONCAT(a, b) TIDELINE_CONCAT_(a, b)
#define TIDELINE_TRY_(declaration, expression, temporary) \
  auto temporary = (expression);                          \
  if (!temporary) return std::move(temporary).error();    \
  declaration = std::move(temporary).value()

// TIDELINE_TRY(auto x, f());  declares x with f()'s value, or returns f()'s error from the calling function.
#define TIDELINE_TRY(declaration, expression) TIDELINE_TRY_(declaration, expression, TIDELINE_CONCAT(tideline_try_, __LINE__))

// TIDELINE_CHECK_OK(f());  returns f()'s error from the calling function, if any.
#define TIDELINE_CHECK_OK(expression)                                                                     \
  do {                                                                                                    \
    if (auto tideline_status = (expression); !tideline_status) return std::move(tideline_status).error(); \
  } while (false)
