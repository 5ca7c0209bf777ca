#include "core/http_client/downloader.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "core/base/log.h"
#include "core/http_client/retry.h"
#include "core/http_client/url.h"

namespace tideline::http_client {
namespace {

constexpr int kRedirectsMax = 10;
// How long retries go on without a new byte. A server that has never delivered one is more likely misnamed than down. The rate
// limits of the model hub have windows of five minutes.
constexpr std::chrono::seconds kFirstPatience{10}, kPatience{120}, kThrottledPatience{600};

Error status_error(const std::string& url, int status) {
  return {is_temporary(status) ? ErrorCode::kDisconnected
          : status == 401      ? ErrorCode::kUnauthenticated
          : status == 403      ? ErrorCode::kPermissionDenied
          : status == 404      ? ErrorCode::kNotFound
                               : ErrorCode::kCorrupt,
          fmt::format("{} replied with HTTP status {}", shown_host(url), status)};
}

}  // namespace

Status Downloader::attempt(Download& download, const Receiver& receive) {
  const std::optional<Url> first = parse_url(download.url);
  if (!first) return Error{ErrorCode::kInvalidArgument, "expected an http or https address"};
  Request request{.url = download.url, .token = download.token};
  request.connect_timeout = request.stall_timeout = download.stall_timeout;
  if (download.offset > 0) request.headers.push_back(fmt::format("Range: bytes={}-", download.offset));
  std::uint64_t skip = download.offset;
  const auto has_content = [&] { return client_.status() == 200 || client_.status() == 206; };
  const Receiver take = [&](std::string_view bytes) -> Status {
    // The body of a redirect or an error is of no use, and may be endless.
    if (!has_content()) return status_error(request.url, client_.status());
    // A server that ignores the range starts from the beginning.
    const std::size_t skipped = client_.status() == 200 ? std::min<std::uint64_t>(skip, bytes.size()) : 0;
    skip -= skipped;
    download.offset += bytes.size() - skipped;
    has_received_ = true;
    return receive(bytes.substr(skipped));
  };
  for (int redirects = 0; redirects <= kRedirectsMax; ++redirects) {
    client_.start(request);
    Status received = client_.read_all(take, cancel_);
    client_.abandon();
    const int status = client_.status();
    if (status / 100 != 3) {
      if (!received) return received;
      if (status >= 200 && !has_content()) return status_error(request.url, status);
      if (client_.failure() == Failure::kNone) return {};
      return Error{ErrorCode::kDisconnected,
                   fmt::format("cannot download from {}: {}", shown_host(request.url), client_.reason())};
    }
    request.url = resolve_url(request.url, client_.header("Location"));
    const std::optional<Url> next = parse_url(request.url);
    if (!next || (first->scheme == "https" && next->scheme != "https"))
      return Error{ErrorCode::kCorrupt, shown_host(download.url) + " redirects to an invalid or unencrypted address"};
    if (!next->has_origin_of(*first)) request.token.clear();
  }
  return Error{ErrorCode::kCorrupt, fmt::format("{} redirects more than {} times", shown_host(download.url), kRedirectsMax)};
}

Status Downloader::get(Download download, const Receiver& receive) {
  Retry retry;
  SteadyTime failing_since{};
  for (bool is_first = true;; is_first = false) {
    if (download.restart) download.restart();
    const std::uint64_t offset = download.offset;
    Status done = attempt(download, receive);
    if (!done && cancel_.cancelled()) break;
    if (done || done.error().code != ErrorCode::kDisconnected) return done;
    if (download.size > 0 && download.offset == download.size) return {};
    if (client_.failure() == Failure::kCertificate)
      return Error{ErrorCode::kDisconnected, done.error().message + "; check the trusted authorities (`ca` or SSL_CERT_FILE)"};
    if (!download.retries) return done;
    if (download.restart) download.offset = offset;
    const SteadyTime now = std::chrono::steady_clock::now();
    const bool is_new_outage = is_first || download.offset > offset;
    if (is_new_outage) {
      failing_since = now;
      retry = Retry();
    }
    const std::chrono::seconds asked = client_.retry_after();
    const bool is_throttled = asked.count() > 0;
    const SteadyTime deadline = failing_since + (is_throttled ? kThrottledPatience : has_received_ ? kPatience : kFirstPatience);
    if (is_throttled)
      done = Error{ErrorCode::kDisconnected, fmt::format("{} and asks to wait {} s", done.error().message, asked.count())};
    if ((is_new_outage || is_throttled) && now + asked < deadline) log(LogLevel::kWarning, done.error().message + "; retrying");
    if (retry.wait(asked, deadline, cancel_)) continue;
    if (cancel_.cancelled()) break;
    return done;
  }
  return Error{ErrorCode::kCancelled, "interrupted"};
}

}  // namespace tideline::http_client
