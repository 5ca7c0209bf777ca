#include "core/base/guard.h"

#include <array>
#include <atomic>
#include <cstdio>
#include <exception>
#include <functional>
#include <new>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/base/text.h"

namespace tideline {
namespace {

std::atomic<std::uint64_t> exceptions_reported{0};

// A fixed table, because there may be no memory to grow one. Activities that share an entry share its rate limit.
LogLimit& log_limit_of(std::string_view activity) {
  static std::array<LogLimit, 251> limits;
  return limits[std::hash<std::string_view>{}(activity) % limits.size()];
}

const char* current_exception_text() noexcept {
  try {
    throw;
  } catch (const std::bad_alloc&) {
    return "out of memory";
  } catch (const std::exception& exception) {
    return exception.what();  // lives as long as the caller's catch block
  } catch (...) {
    return "unknown exception";
  }
}

}  // namespace

void report_exception(std::string_view activity) noexcept {
  const std::uint64_t number = ++exceptions_reported;
  const char* reason = current_exception_text();
  try {
    log_limit_of(activity).log(LogLevel::kError,
                               fmt::format("{} failed: {} (internal error {})", activity, printable(reason, 400), number));
  } catch (...) {
    // Standard error is unbuffered, so this allocates nothing.
    std::fwrite(activity.data(), 1, activity.size(), stderr);
    std::fputs(" failed: out of memory\n", stderr);
  }
}

std::uint64_t exception_count() noexcept { return exceptions_reported; }

}  // namespace tideline
