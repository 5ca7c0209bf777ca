#include "models/hub/client.h"

#include <algorithm>
#include <charconv>
#include <cstdlib>
#include <utility>

#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "core/base/characters.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/base/trim.h"
#include "core/http_client/url.h"
#include "core/platform/files.h"

namespace tideline::hub {
namespace {

constexpr std::string_view kDefaultEndpoint = "https://huggingface.co";
constexpr std::chrono::seconds kApiTimeout{10};
// Larger values mean "never", and libcurl would refuse them.
constexpr long kTimeoutSecondsMax = 86'400;
constexpr std::uint64_t kTokenFileBytesMax = 16'384;
// A page has up to 1,000 entries.
constexpr int kPagesMax = 100;
constexpr std::size_t kListedFilesMax = 100'000;
constexpr std::string_view kReservedInPath = "\"#%<>?[\\]^`{|}";

Result<std::chrono::seconds> timeout_from(const char* variable, std::chrono::seconds fallback) {
  const std::string text = environment_value(variable);
  if (text.empty()) return fallback;
  long seconds = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), seconds);
  if (error != std::errc() || end != text.data() + text.size() || seconds < 1)
    return Error{ErrorCode::kInvalidArgument, fmt::format("{}: expected a whole number of seconds above 0", variable)};
  return std::chrono::seconds(std::min(seconds, kTimeoutSecondsMax));
}

bool is_refusal(ErrorCode code) {
  using enum ErrorCode;
  return code == kUnauthenticated || code == kPermissionDenied || code == kNotFound || code == kCorrupt;
}

// Where `hf auth login` stores the token.
std::string stored_token_path() {
  if (std::string path = environment_value("HF_TOKEN_PATH"); !path.empty()) return path;
  std::string home = environment_value("HF_HOME");
  if (home.starts_with("~/")) home.replace(0, 1, environment_value("HOME"));
  if (home.empty() && !user_cache_folder().empty()) home = user_cache_folder() + "/huggingface";
  return home.empty() ? "" : home + "/token";
}

}  // namespace

std::string environment_value(const char* name) {
  const char* const found = std::getenv(name);
  return std::string(trim(found == nullptr ? "" : found));
}

std::string user_cache_folder() {
  if (std::string folder = environment_value("XDG_CACHE_HOME"); folder.starts_with('/')) return folder;
  return environment_value("HOME").starts_with('/') ? environment_value("HOME") + "/.cache" : "";
}

Result<bool> environment_flag(const char* name) {
  const std::string value = lower_case(environment_value(name));
  if (value == "1" || value == "true" || value == "yes" || value == "on") return true;
  if (value.empty() || value == "0" || value == "false" || value == "no" || value == "off") return false;
  return Error{ErrorCode::kInvalidArgument, fmt::format("{}: expected 1 or 0, found '{}'", name, printable(value))};
}

Result<Client> Client::without_token(const CancelToken& cancel) {
  Client client;
  client.endpoint_ = environment_value("HF_ENDPOINT");
  if (client.endpoint_.empty()) client.endpoint_ = kDefaultEndpoint;
  while (client.endpoint_.ends_with('/')) client.endpoint_.pop_back();
  const auto url = http_client::parse_url(client.endpoint_);
  if (!url || client.endpoint_.find_first_of("?#") != std::string::npos)
    return Error{ErrorCode::kInvalidArgument, fmt::format("HF_ENDPOINT: expected an address such as {}", kDefaultEndpoint)};
  TIDELINE_TRY(client.api_timeout_, timeout_from("HF_HUB_ETAG_TIMEOUT", kApiTimeout));
  TIDELINE_TRY(client.download_timeout_, timeout_from("HF_HUB_DOWNLOAD_TIMEOUT", http_client::kDownloadStallTimeout));
  client.downloader_ = std::make_unique<http_client::Downloader>("", cancel);
  return client;
}

Result<Client> Client::from_environment(const CancelToken& cancel) {
  TIDELINE_TRY(Client client, without_token(cancel));
  TIDELINE_CHECK_OK(client.read_token());
  return client;
}

Result<Client> Client::anonymous(const CancelToken& cancel) {
  TIDELINE_TRY(const bool offline, environment_flag("HF_HUB_OFFLINE"));
  if (offline) return Error{ErrorCode::kInvalidArgument, "HF_HUB_OFFLINE forbids downloads"};
  TIDELINE_TRY(Client client, without_token(cancel));
  if (!address_parts(client.endpoint_).credentials.empty())
    return Error{ErrorCode::kInvalidArgument, "HF_ENDPOINT has a login, which callers must not get to use: remove it"};
  return client;
}

Status Client::read_token() {
  const http_client::Url url = http_client::parse_url(endpoint_).value_or(http_client::Url());
  const bool is_safe_to_send = url.scheme == "https" || url.is_loopback();
  token_ = environment_value("HF_TOKEN");
  if (!token_.empty() && !is_safe_to_send)
    return Error{ErrorCode::kInvalidArgument, "HF_TOKEN is not sent unencrypted: use an https HF_ENDPOINT, or unset HF_TOKEN"};
  TIDELINE_TRY(const bool ignores_file, environment_flag("HF_HUB_DISABLE_IMPLICIT_TOKEN"));
  // A token would replace the login in a mirror's address.
  const bool has_login = !url.user.empty();
  if (token_.empty() && is_safe_to_send && !ignores_file && !has_login)
    if (const auto text = read_file(stored_token_path(), kTokenFileBytesMax)) {
      token_ = trim(*text);
      token_file_ = printable(stored_token_path(), 400);
    }
  if (std::ranges::none_of(token_, [](char each) { return each <= ' ' || each > '~'; })) return {};
  constexpr std::string_view kFault = "contains spaces or other characters that no token has";
  if (token_file_.empty()) return Error{ErrorCode::kInvalidArgument, fmt::format("HF_TOKEN {}", kFault)};
  log(LogLevel::kWarning, fmt::format("{} {}; continuing without it", token_file_, kFault));
  token_.clear();
  token_file_.clear();
  return {};
}

Status Client::get(http_client::Download download, const Receiver& receive) {
  download.token = token_;
  std::uint64_t received = 0;
  const Receiver count = [&](std::string_view bytes) {
    received += bytes.size();
    return receive(bytes);
  };
  Status done = downloader_->get(download, count);
  // A forgotten login must not block public models. Mirrors refuse a token that they do not know with 400, 401, 403 or 404.
  if (!done && is_refusal(done.error().code) && !token_file_.empty() && received == 0) {
    download.token.clear();
    Status anonymous = downloader_->get(download, receive);
    // For a gated or private model, the refusal of the token says more than the demand for one.
    if (anonymous || anonymous.error().code != ErrorCode::kUnauthenticated) done = std::move(anonymous);
  }
  if (done) return done;
  Error error = std::move(done).error();
  // The hub does not reveal whether a private repository exists.
  if (error.code == ErrorCode::kUnauthenticated)
    error.message += token_.empty()        ? ": check the name; a private or gated model needs HF_TOKEN"
                     : token_file_.empty() ? ": check the name and HF_TOKEN"
                                           : ": check the name and the token in " + token_file_;
  if (error.code == ErrorCode::kPermissionDenied)
    error.message += ": access is denied; a gated model needs its terms accepted, and HF_TOKEN";
  if (error.code == ErrorCode::kNotFound) error.message += ": check the owner, the name and the revision";
  return error;
}

Result<std::string> Client::get_json(const std::string& path, bool retries) {
  std::string body;
  const Receiver append = [&](std::string_view bytes) -> Status {
    if (bytes.size() > kJsonBytesMax - body.size())
      return Error{ErrorCode::kCorrupt, fmt::format("the hub's reply has more than {} bytes", kJsonBytesMax)};
    body += bytes;
    return {};
  };
  const auto restart = [&] { body.clear(); };
  TIDELINE_CHECK_OK(
      get({.url = endpoint_ + path, .stall_timeout = api_timeout_, .retries = retries, .restart = restart}, append));
  return body;
}

Result<std::string> Client::commit_of(const Reference& reference, bool retries) {
  const std::string revision = percent_encoded(reference.revision, std::string(kReservedInPath) + '/');
  TIDELINE_TRY(const std::string reply,
               get_json(fmt::format("/api/models/{}/revision/{}", reference.repository(), revision), retries));
  return parse_commit(reply);
}

Result<std::vector<File>> Client::list(const Reference& reference, const std::string& commit) {
  std::vector<File> files;
  std::string query = "recursive=true";
  for (int page = 0; page < kPagesMax && files.size() <= kListedFilesMax; ++page) {
    TIDELINE_TRY(const std::string reply,
                 get_json(fmt::format("/api/models/{}/tree/{}?{}", reference.repository(), commit, query), true));
    TIDELINE_TRY(const std::vector<File> more, parse_tree(reply));
    files.insert(files.end(), more.begin(), more.end());
    // Only the query is taken: the links of a mirror often lead to the hub itself.
    query = percent_encoded(next_page_query(downloader_->header("Link")), "#");
    if (query.empty()) return files;
  }
  return Error{ErrorCode::kUnsupported, "the repository has too many files to list: download the model with the hub's own tools"};
}

Status Client::download(const Reference& reference, const std::string& commit, const File& file, std::uint64_t offset,
                        const Receiver& receive) {
  const std::string path = percent_encoded(file.path, kReservedInPath);
  return get({.url = fmt::format("{}/{}/resolve/{}/{}", endpoint_, reference.repository(), commit, path),
              .stall_timeout = download_timeout_,
              .offset = offset,
              .size = file.size},
             receive);
}

}  // namespace tideline::hub
