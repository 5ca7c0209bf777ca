#include "net/http/watched_files.h"

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/platform/files.h"

namespace tideline::http {
namespace {

// Ten thousand keys or logins.
constexpr std::uint64_t kWatchedBytesMax = std::uint64_t{1} << 20U;
constexpr std::chrono::seconds kRefreshPeriod{1};

}  // namespace

Status WatchedFiles::read() {
  next_read_ = std::chrono::steady_clock::now() + kRefreshPeriod;
  std::vector<std::string> contents;
  std::vector<Sha256> digests;
  for (const std::string& path : paths_) {
    TIDELINE_TRY(std::string content, read_file(path, kWatchedBytesMax));
    digests.push_back(sha256(content));
    contents.push_back(std::move(content));
  }
  if (digests == digests_) return {};
  const bool is_reload = !std::exchange(digests_, std::move(digests)).empty();
  TIDELINE_CHECK_OK(load_(contents));
  if (is_reload) log(LogLevel::kInfo, fmt::format("reloaded {}", paths_.front()));
  return {};
}

void WatchedFiles::refresh() {
  if (std::chrono::steady_clock::now() < next_read_) return;
  const Status status = read();
  std::string error = status ? std::string() : status.error().message;
  if (!status && error != last_error_) log(LogLevel::kWarning, fmt::format("while reloading: {}", error));
  last_error_ = std::move(error);
}

}  // namespace tideline::http
