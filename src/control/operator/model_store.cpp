#include "control/operator/model_store.h"

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <set>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/http_client/downloader.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "net/kube/credentials.h"

namespace tideline::fleet_operator {
namespace {

namespace fs = std::filesystem;

// With the addresses and Secrets, so that a corrected one is tried at once.
std::string store_key(const ModelSpec& model) {
  Json all = Json::array({model.config});
  for (const ModelFile& file : model.files) {
    all.push_back(Json::array({file.name, file.url, file.hash.hex()}));
    if (!file.token_file.empty() || !file.ca_file.empty()) all.push_back(Json::array({file.token_file, file.ca_file}));
  }
  return sha256(kube::text_of(all)).hex().substr(0, 32);
}

// A file of an earlier process may have been cut short by a crash.
bool has_hash(const std::string& path, const Sha256& hash) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return false;
  Sha256Stream stream;
  std::string piece(std::size_t{1} << 18, '\0');
  while (file.read(piece.data(), static_cast<std::streamsize>(piece.size())).gcount() > 0)
    stream.update(std::string_view(piece).substr(0, static_cast<std::size_t>(file.gcount())));
  return stream.finish() == hash;
}

Error cache_error(const std::string& why) { return {ErrorCode::kOverloaded, "cannot write to the operator's --cache: " + why}; }

// The model.yaml of a filter model is one of the downloaded files.
Status check_configs(const std::string& folder) {
  std::set<std::string> seen;
  for (std::vector<std::string> names{std::string(kModelConfigName)}; !names.empty();) {
    const std::string name = std::move(names.back());
    names.pop_back();
    if (!seen.insert(name).second) continue;
    const auto text = read_file(folder + "/" + name, limits::kYamlFileBytesMax);
    if (!text) return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' is no model.yaml among its `files`", printable(name))};
    TIDELINE_TRY(const std::vector<std::string> more, check_model_config(*text, name));
    names.insert(names.end(), more.begin(), more.end());
  }
  return {};
}

void remove_others(const std::string& folder, const std::set<std::string>& kept) {
  std::error_code unknown;
  std::vector<fs::path> others;
  for (const fs::directory_entry& entry : fs::directory_iterator(folder, unknown))
    if (!kept.contains(entry.path().filename().string())) others.push_back(entry.path());
  for (const fs::path& path : others) fs::remove_all(path, unknown);
}

}  // namespace

ModelStore::ModelStore(std::string folder, Bytes file_bytes_max, std::function<void()> on_change, const MonotonicClock& clock)
    : folder_(std::move(folder)), file_bytes_max_(file_bytes_max), on_change_(std::move(on_change)), clock_(clock) {}

ModelStore::~ModelStore() {
  const std::lock_guard lock(mutex_);
  for (const auto& [key, entry] : entries_) entry->cancel.cancel();
}

ModelStore::Found ModelStore::find(const ModelSpec& model) {
  const std::string key = store_key(model);
  const std::lock_guard lock(mutex_);
  const auto entry = entries_.try_emplace(key, std::make_shared<Entry>(model)).first->second;
  entry->wanted_at = clock_.now();
  if (entry->found.folder.empty() && !entry->is_fetching && entry->wanted_at >= entry->retry_at)
    entry->is_fetching = pool_.post([this, entry, key] { fetch(*entry, fmt::format("{}/models/{}", folder_, key)); });
  return entry->found;
}

void ModelStore::fetch(Entry& entry, const std::string& folder) {
  Status done = Error{ErrorCode::kOverloaded, "out of memory"};
  guarded("fetching a model", [&] { done = assemble(entry, folder); });
  {
    const std::lock_guard lock(mutex_);
    entry.is_fetching = false;
    entry.found = done ? Found{.folder = folder, .error = {}} : Found{.folder = {}, .error = done.error().message};
    entry.retry_at = clock_.now() + entry.backoff.next();
  }
  if (!entry.cancel.cancelled()) on_change_();
}

Status ModelStore::assemble(const Entry& entry, const std::string& folder) const {
  std::error_code failure;
  fs::remove_all(folder, failure);
  for (const std::string& each : {folder, folder_ + "/files"}) TIDELINE_CHECK_OK(make_folders(each));
  TIDELINE_TRY(const TempFolder partial, TempFolder::make("partial", folder_));
  for (const ModelFile& file : entry.spec.files) {
    const std::string stored = fmt::format("{}/files/{}", folder_, file.hash.hex());
    if (!has_hash(stored, file.hash)) {
      const std::string path = partial.path() + "/file";
      TIDELINE_CHECK_OK(download(file, path, entry.cancel));
      fs::rename(path, stored, failure);
      if (failure) return cache_error(failure.message());
    }
    // The loader refuses external weights that have a second link.
    const std::string own = folder + "/" + file.name;
    if (file.name == kModelFileName) fs::create_hard_link(stored, own, failure);
    if (file.name != kModelFileName || failure) fs::copy_file(stored, own, failure);
    if (failure) return cache_error(failure.message());
  }
  if (entry.spec.config.empty()) return {};
  TIDELINE_CHECK_OK(write_file_atomic(fmt::format("{}/{}", folder, kModelConfigName), entry.spec.config));
  return check_configs(folder);
}

Status ModelStore::download(const ModelFile& file, const std::string& partial, const CancelToken& cancel) const {
  std::ofstream out(partial, std::ios::binary);
  Sha256Stream hash;
  Bytes size = 0;
  const auto receive = [&](std::string_view bytes) -> Status {
    size += bytes.size();
    if (size > file_bytes_max_)
      return Error{ErrorCode::kInvalidArgument, fmt::format("{} is larger than {}, the operator's --model-bytes",
                                                            shown_address(file.url), format_bytes(file_bytes_max_))};
    hash.update(bytes);
    if (!out.write(bytes.data(), static_cast<std::streamsize>(bytes.size()))) return cache_error(std::strerror(errno));
    return {};
  };
  // Read for each attempt, because Secrets are rotated.
  const Result<std::string> token = kube::read_token({.file = file.token_file});
  if (!token) return with_context(token.error(), "`token_file`");
  if (Status done = http_client::Downloader(file.ca_file, cancel).get({.url = file.url, .token = *token}, receive); !done) {
    Error error = std::move(done).error();
    if (error.code == ErrorCode::kUnauthenticated || error.code == ErrorCode::kPermissionDenied)
      error.message += ": check `token_file`";
    return error;
  }
  if (!out.flush()) return cache_error(std::strerror(errno));
  // Not the hash that was found, which would tell the resource's author about a page that only the operator can reach.
  if (hash.finish() != file.hash)
    return Error{ErrorCode::kCorrupt, fmt::format("{} does not have the SHA-256 {}", shown_address(file.url), file.hash.hex())};
  return {};
}

void ModelStore::sweep() {
  const std::lock_guard lock(mutex_);
  const SteadyTime now = clock_.now();
  // What an earlier process has left may be asked for yet.
  if (now - started_ < kKept) return;
  std::set<std::string> keys, hashes;
  for (auto each = entries_.begin(); each != entries_.end();) {
    const Entry& entry = *each->second;
    if (now - entry.wanted_at >= kKept) entry.cancel.cancel();
    if (entry.cancel.cancelled() && !entry.is_fetching) {
      each = entries_.erase(each);
      continue;
    }
    keys.insert(each->first);
    for (const ModelFile& file : entry.spec.files) hashes.insert(file.hash.hex());
    ++each;
  }
  remove_others(folder_ + "/models", keys);
  remove_others(folder_ + "/files", hashes);
}

}  // namespace tideline::fleet_operator
