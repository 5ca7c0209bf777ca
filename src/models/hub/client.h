// Client: the hub's HTTP interface. Configured by the environment (docs/guides/models.md). Not thread-safe.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/http_client/downloader.h"
#include "models/hub/listing.h"

namespace tideline::hub {

class Client {
 public:
  using Receiver = http_client::Receiver;

  // kInvalidArgument names the variable that is wrong. Connects to nothing.
  static Result<Client> from_environment(const CancelToken& cancel);
  // The same for requests on behalf of others. It reads no token, and refuses an endpoint with a login and HF_HUB_OFFLINE.
  static Result<Client> anonymous(const CancelToken& cancel);

  // Errors of all three: those of Downloader::get(), with advice.
  Result<std::string> commit_of(const Reference& reference, bool retries);
  Result<std::vector<File>> list(const Reference& reference, const std::string& commit);
  // From byte `offset` on. Checks neither size nor hash.
  Status download(const Reference& reference, const std::string& commit, const File& file, std::uint64_t offset,
                  const Receiver& receive);

 private:
  Client() = default;
  static Result<Client> without_token(const CancelToken& cancel);
  Status read_token();
  Status get(http_client::Download download, const Receiver& receive);
  Result<std::string> get_json(const std::string& path, bool retries);

  std::string endpoint_;  // without a '/' at the end
  std::string token_;
  std::string token_file_;  // empty: the token is HF_TOKEN
  std::chrono::seconds api_timeout_{0};
  std::chrono::seconds download_timeout_{0};
  std::unique_ptr<http_client::Downloader> downloader_;
};

// The value of an environment variable without spaces at its ends; empty if it is not set.
std::string environment_value(const char* name);
// $XDG_CACHE_HOME or ~/.cache; empty unless that is an absolute path.
std::string user_cache_folder();
// A variable that is 1 or 0, in the spellings of the hub's tools; unset: false.
Result<bool> environment_flag(const char* name);

}  // namespace tideline::hub
