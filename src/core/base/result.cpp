#include "core/base/result.h"

#include <cstdio>
#include <cstdlib>

namespace tideline {

std::string_view to_string(ErrorCode code) {
  switch (code) {
    case ErrorCode::kInvalidArgument: return "INVALID_ARGUMENT";
    case ErrorCode::kNotFound: return "NOT_FOUND";
    case ErrorCode::kUnsupported: return "UNSUPPORTED";
    case ErrorCode::kOverloaded: return "OVERLOADED";
    case ErrorCode::kDisconnected: return "DISCONNECTED";
    case ErrorCode::kCorrupt: return "CORRUPT";
    case ErrorCode::kInternal: return "INTERNAL";
    case ErrorCode::kDeadlineExceeded: return "DEADLINE_EXCEEDED";
    case ErrorCode::kCancelled: return "CANCELLED";
    case ErrorCode::kInfeasible: return "INFEASIBLE";
    case ErrorCode::kUnauthenticated: return "UNAUTHENTICATED";
    case ErrorCode::kPermissionDenied: return "PERMISSION_DENIED";
  }
  return "UNKNOWN";
}

Error with_context(Error error, std::string_view context) {
  error.message = std::string(context) + ": " + error.message;
  return error;
}

void wrong_side_of_result(const Error* error) {
  std::fprintf(
      stderr, "tideline: defect: %s%s\n",
      error ? "a value was taken from a result that holds the error: " : "an error was taken from a result that holds a value",
      error ? error->message.c_str() : "");
  std::abort();
}

}  // namespace tideline
