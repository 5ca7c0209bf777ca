#include "models/hub/resolve.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/base/units.h"
#include "core/platform/files.h"
#include "models/hub/cache.h"
#include "models/hub/resolve_weights.h"
#include "models/model/data_files.h"
#include "models/model/hub_origin.h"

namespace tideline::hub {
namespace {

constexpr const char* kDefaultBranch = "main";
// A bar of 30 characters needs no more.
constexpr std::uint64_t kProgressSteps = 200;

enum class Content : std::uint8_t { kModel, kWeights };

class Download {
 public:
  Download(const Reference& reference, const Cache& cache, Client& client, const Control& control)
      : reference_(reference), cache_(cache), client_(client), control_(control) {}

  Result<Snapshot> run(const std::string& commit, Content content) const {
    TIDELINE_TRY(const std::vector<File> files, client_.list(reference_, commit));
    if (content == Content::kWeights) return fetch_weights(commit, files);
    TIDELINE_TRY(const File model, choose_model(reference_, files));
    if (model.size > limits::kModelFileBytesMax)
      return Error{ErrorCode::kUnsupported,
                   fmt::format("{} has {}, but ONNX files are limited to 2 GB", printable(model.path), format_bytes(model.size))};
    TIDELINE_CHECK_OK(fetch(commit, model));
    TIDELINE_TRY(const std::vector<std::string> data_names, data_file_names(cache_.path_of(commit, model)));
    TIDELINE_TRY(const std::vector<File> companions, companions_of(model, data_names, files));
    Snapshot snapshot{.commit = commit, .files = {model}};
    for (const File& file : companions) {
      TIDELINE_CHECK_OK(fetch(commit, file));
      snapshot.files.push_back(file);
    }
    TIDELINE_CHECK_OK(record_names(snapshot, files));
    return snapshot;
  }

 private:
  Result<Snapshot> fetch_weights(const std::string& commit, const std::vector<File>& files) const {
    const auto file = std::ranges::find(files, reference_.file, &File::path);
    if (file == files.end())
      return Error{ErrorCode::kNotFound, fmt::format("the repository has no {}", printable(reference_.file))};
    if (!file->path.ends_with(".safetensors") || file->size > limits::kModelFileBytesMax)
      return Error{ErrorCode::kUnsupported, "weights must be a .safetensors file of at most 2 GB"};
    TIDELINE_CHECK_OK(fetch(commit, *file));
    Snapshot snapshot{.commit = commit, .files = {*file}};
    TIDELINE_CHECK_OK(record_names(snapshot, files));
    return snapshot;
  }

  Status fetch(const std::string& commit, const File& file) const {
    if (file.hash.empty())
      return Error{ErrorCode::kPermissionDenied,
                   fmt::format("the hub withholds the hash of {}: a gated model needs its terms accepted, and HF_TOKEN",
                               printable(file.path))};
    if (cache_.has(commit, file)) return {};
    const std::string what = "Downloading " + printable(file.path, 60);
    std::uint64_t done = 0, reported = 0;
    const auto report = [&] {
      reported = done;
      control_.report({what, (done + 999) / 1000, (file.size + 999) / 1000, "kB"});
    };
    const Status stored = cache_.store(commit, file, [&](std::uint64_t offset, const Client::Receiver& receive) {
      done = offset;
      report();
      return client_.download(reference_, commit, file, offset, [&](std::string_view bytes) -> Status {
        TIDELINE_CHECK_OK(receive(bytes));
        done += bytes.size();
        if (done == file.size || done - reported > file.size / kProgressSteps) report();
        return {};
      });
    });
    return stored ? stored : with_context(stored.error(), printable(file.path));
  }

  // Under every name that means this snapshot, so that all of them work offline.
  Status record_names(const Snapshot& snapshot, const std::vector<File>& files) const {
    Reference name{.owner = reference_.owner, .name = reference_.name};
    std::vector<std::string> paths{snapshot.files.front().path};
    if (const auto obvious = choose_model(name, files); obvious && obvious->path == paths.front()) paths.emplace_back();
    for (const std::string& revision : std::set{snapshot.commit, reference_.revision})
      for (const std::string& path : paths) {
        name.revision = revision;
        name.file = path;
        TIDELINE_CHECK_OK(cache_.record(name, snapshot));
      }
    return {};
  }

  const Reference& reference_;
  const Cache& cache_;
  Client& client_;
  const Control& control_;
};

Result<Snapshot> newest_snapshot(const Reference& reference, Content content, const Cache& cache,
                                 const std::optional<Snapshot>& cached, const Control& control) {
  TIDELINE_TRY(Client client, Client::from_environment(control.cancel));
  std::string commit = reference.revision;
  if (!is_commit(commit)) {
    // A cached copy is better than a wait.
    TIDELINE_TRY(commit, client.commit_of(reference, !cached));
  }
  if (cached && cached->commit == commit) return *cached;
  return Download(reference, cache, client, control).run(commit, content);
}

// A cache that cannot be written still serves the model, which nodes then receive from this process.
void record_origin(const Reference& reference, const Snapshot& snapshot, const Cache& cache) {
  const File& model = snapshot.files.front();
  // The hub lists no SHA-256 for small files.
  const auto hash = parse_sha256(model.hash);
  if (!hash || std::ranges::count(snapshot.files, hub_origin_file(model.path), &File::path) > 0) return;
  const HubOrigin origin{reference.repository(), snapshot.commit, *hash, model.size};
  const std::string path = cache.path_of(snapshot.commit, model);
  if (read_hub_origin(path) != origin) (void)write_file_atomic(hub_origin_file(path), write_hub_origin(origin));
}

Result<ResolvedModel> resolve_reference(Reference reference, Content content, const Control& control) {
  const bool follows_branch = !reference.revision.empty() && !is_commit(reference.revision);
  if (reference.revision.empty()) reference.revision = kDefaultBranch;
  TIDELINE_TRY(const bool offline, environment_flag("HF_HUB_OFFLINE"));
  TIDELINE_TRY(const Cache cache, Cache::of(reference));
  std::optional<Snapshot> snapshot = cache.find(reference);
  if (!snapshot && offline)
    return Error{ErrorCode::kNotFound, "the cache has no intact copy, and HF_HUB_OFFLINE forbids the download"};
  if (!snapshot || (follows_branch && !offline)) {
    auto newest = newest_snapshot(reference, content, cache, snapshot, control);
    if (!newest && (!snapshot || newest.error().code == ErrorCode::kCancelled)) return newest.error();
    if (newest)
      snapshot = std::move(*newest);
    else
      log(LogLevel::kWarning,
          fmt::format("using the cached copy of {}: {}", printable(to_string(reference), 400), newest.error().message));
  }
  if (content == Content::kModel) record_origin(reference, *snapshot, cache);
  reference.file = snapshot->files.front().path;
  reference.revision = snapshot->commit;
  return ResolvedModel{.file = cache.path_of(snapshot->commit, snapshot->files.front()), .pinned = to_string(reference)};
}

Result<ResolvedModel> resolve_name(const std::string& name, Content content, const Control& control) {
  if (!is_reference(name)) return ResolvedModel{.file = name};
  TIDELINE_TRY(Reference reference, parse_reference(name));
  if (content == Content::kWeights && reference.file.empty()) reference.file = "model.safetensors";
  auto resolved = resolve_reference(std::move(reference), content, control);
  if (!resolved) return with_context(resolved.error(), printable(name, 400));
  return resolved;
}

}  // namespace

Result<ResolvedModel> resolve_model(const std::string& model, const Control& control) {
  return resolve_name(model, Content::kModel, control);
}

Result<ResolvedModel> resolve_weights(const std::string& weights, const Control& control) {
  return resolve_name(weights, Content::kWeights, control);
}

std::string cached_model(const std::string& model) {
  auto reference = parse_reference(model);
  if (!is_reference(model) || !reference) return model;
  if (reference->revision.empty()) reference->revision = kDefaultBranch;
  const auto cache = Cache::of(*reference);
  const auto snapshot = cache ? cache->find(*reference) : std::nullopt;
  return snapshot ? cache->path_of(snapshot->commit, snapshot->files.front()) : "";
}

Status resolve_in_place(std::string& model, const Control& control) {
  TIDELINE_TRY(ResolvedModel resolved, resolve_model(model, control));
  model = std::move(resolved.file);
  return {};
}

}  // namespace tideline::hub
