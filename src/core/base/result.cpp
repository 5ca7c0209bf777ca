#include "core/base/result.h"

#include <cstdio>
#include <cstdlib>

namespace tideline {

Error with_context(Error error, std::string_view context) {
  error.cause = cause_of(error);
  error.message = std::string(context) + ": " + error.message;
  return error;
}

Error with_fix(Error error, std::string_view fix) {
  if (!error.fix.empty() || fix.empty()) return error;
  error.cause = cause_of(error);
  error.fix = fix;
  error.message.append("; ").append(fix);
  return error;
}

Error with_place(Error error, FilePlace place) {
  std::string where = place.file;
  if (place.line > 0) where += ":" + std::to_string(place.line) + ":" + std::to_string(place.column);
  if (!place.key.empty()) where += (where.empty() ? "" : ": ") + place.key;
  if (!error.place) error.place = std::move(place);
  return with_context(std::move(error), where);
}

const std::string& cause_of(const Error& error) { return error.cause.empty() ? error.message : error.cause; }

void wrong_side_of_result(const Error* error) {
  std::fprintf(
      stderr, "tideline: defect: %s%s\n",
      error ? "a value was taken from a result that holds the error: " : "an error was taken from a result that holds a value",
      error ? error->message.c_str() : "");
  std::abort();
}

}  // namespace tideline
