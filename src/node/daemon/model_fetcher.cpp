#include "node/daemon/model_fetcher.h"

#include <algorithm>
#include <filesystem>
#include <optional>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/byte_source.h"
#include "models/hub/client.h"

namespace tideline {
namespace {

// A node on the way forwards nothing else on that connection meanwhile.
constexpr std::chrono::seconds kFetchHold{1};
// Callers then upload. The fetch goes on, and their later offers find its pieces.
constexpr std::chrono::seconds kFetchStallMax{30};
// Otherwise each segment of a model would wait for the same failure.
constexpr std::chrono::minutes kFetchFailureMemory{10};
// Running and failed ones together. They bound threads, and the requests with which a caller can trouble the hub.
constexpr std::size_t kFetchesMax = 32;
constexpr std::ptrdiff_t kFetchesPerOwnerMax = 8;

using FileProducer = std::function<Status(const SegmentStore::Receiver&)>;

Result<hub::Reference> repository_of(const wire::FetchModel& model) {
  auto reference = hub::parse_reference(std::string(kHubPrefix) + model.repository);
  if (reference && reference->repository() == model.repository && hub::is_commit(model.commit)) return reference;
  return Error{ErrorCode::kInvalidArgument, "expected a repository as OWNER/NAME, and a commit of 40 digits"};
}

Result<FileProducer> find_on_hub(const wire::FetchModel& model, const CancelToken& cancel) {
  TIDELINE_TRY(const hub::Reference repository, repository_of(model));
  TIDELINE_TRY(hub::Client client, hub::Client::anonymous(cancel));
  TIDELINE_TRY(const std::vector<hub::File> files, client.list(repository, model.commit));
  const auto found = std::ranges::find(files, model.hash.hex(), &hub::File::hash);
  if (found == files.end() || found->size != model.total_bytes)
    return Error{ErrorCode::kNotFound, "the repository lists no file with that hash and size"};
  return FileProducer(
      [shared = std::make_shared<hub::Client>(std::move(client)), repository, commit = model.commit,
       file = *found](const SegmentStore::Receiver& receive) { return shared->download(repository, commit, file, 0, receive); });
}

Result<FileProducer> find_in_folder(const std::string& folder, const wire::FetchModel& model, const CancelToken& cancel) {
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator
           it(folder, std::filesystem::directory_options::skip_permission_denied, error),
       end;
       !error && it != end && !cancel.cancelled(); it.increment(error)) {
    if (std::error_code unknown; it->path().extension() != ".onnx" || it->file_size(unknown) != model.total_bytes) continue;
    const auto file = ByteSource::open(it->path().string(), model.total_bytes);
    if (!file) continue;
    if (const auto hash = file->hash(); hash && *hash == model.hash)
      return FileProducer([bytes = *file](const SegmentStore::Receiver& receive) { return bytes.for_each_chunk(receive); });
  }
  return Error{ErrorCode::kNotFound,
               fmt::format("{} has no readable .onnx file with the SHA-256 {}", printable(folder, 400), model.hash.hex())};
}

Error fetch_error_for_caller(const Error& error) {
  // Only the store reports this, and as it would to an upload.
  if (error.code == ErrorCode::kOverloaded) return error;
  return {ErrorCode::kNotFound, "fetching the model has failed; the node's log has the cause"};
}

}  // namespace

struct ModelFetcher::Fetch {
  wire::FetchModel model;
  std::string owner;
  // Guarded by the fetcher's mutex:
  std::uint64_t have_bytes = 0;
  SteadyTime changed = std::chrono::steady_clock::now();
  std::optional<Status> outcome = {};
};

Status ModelFetcher::check_source(const std::string& source) {
  if (source == kHub) {
    TIDELINE_CHECK_OK(hub::Client::anonymous(CancelToken::none()));
  } else if (std::error_code error; !std::filesystem::is_directory(source, error)) {
    return Error{ErrorCode::kNotFound, fmt::format("expected `hub` or a folder, found '{}'", printable(source, 400))};
  }
  return {};
}

Result<wire::FetchProgress> ModelFetcher::request(const wire::FetchModel& model, const std::string& owner) {
  if (source_.empty()) return Error{ErrorCode::kUnsupported, "it runs without --fetch-models"};
  TIDELINE_CHECK_OK(repository_of(model));
  // Without the lock: it may hash the file.
  const bool is_held = store_.has_public(model.hash);
  MutexLock lock(mutex_);
  // A fetch lists the pieces last, and in parts.
  if (is_held && std::ranges::none_of(fetches_, [&](const auto& one) { return one->model == model && !one->outcome; }))
    return wire::FetchProgress{model.total_bytes, true};
  TIDELINE_TRY(const std::shared_ptr<Fetch> fetch, find_or_start(model, owner));
  const SteadyTime until = std::chrono::steady_clock::now() + kFetchHold;
  while (!fetch->outcome && has_ended_.wait_until(lock, until)) {
  }
  if (const std::optional<Status>& outcome = fetch->outcome) {
    if (*outcome) return wire::FetchProgress{model.total_bytes, true};
    // Another owner's quota is no reason to fail: the next request starts a fetch for this one.
    if (fetch->owner == owner) return fetch_error_for_caller(outcome->error());
  }
  if (until - fetch->changed > kFetchStallMax) return Error{ErrorCode::kNotFound, "fetching the model has stalled"};
  return wire::FetchProgress{fetch->have_bytes, false};
}

Result<std::shared_ptr<ModelFetcher::Fetch>> ModelFetcher::find_or_start(const wire::FetchModel& model,
                                                                         const std::string& owner) {
  const SteadyTime now = std::chrono::steady_clock::now();
  std::erase_if(fetches_,
                [&](const auto& one) { return one->outcome && (*one->outcome || now - one->changed > kFetchFailureMemory); });
  for (const std::shared_ptr<Fetch>& one : fetches_)
    if (one->model == model && (one->owner == owner || !one->outcome)) return one;
  if (fetches_.size() >= kFetchesMax || std::ranges::count(fetches_, owner, &Fetch::owner) >= kFetchesPerOwnerMax)
    return Error{ErrorCode::kOverloaded, "too many fetches are running or have failed; try again later"};
  fetches_.reserve(kFetchesMax);
  const auto fetch = std::make_shared<Fetch>(Fetch{model, owner});
  if (!pool_.post([this, fetch] { run(*fetch); })) return Error{ErrorCode::kOverloaded, "cannot start a thread"};
  return fetches_.emplace_back(fetch);
}

void ModelFetcher::run(Fetch& fetch) {
  Status outcome = Error{ErrorCode::kOverloaded, "out of memory"};
  guarded("fetching a model", [&] {
    // Another fetch may have ended since the request looked.
    if (store_.has_public(fetch.model.hash)) {
      outcome = {};
      return;
    }
    outcome = transfer(fetch);
    const std::string what = fmt::format("hf:{} ({}){}", fetch.model.repository, format_bytes(fetch.model.total_bytes),
                                         fetch.owner.empty() ? "" : fmt::format(" for '{}'", fetch.owner));
    if (outcome)
      log(LogLevel::kInfo, "fetched " + what);
    else if (!stop_.cancelled())
      log(LogLevel::kWarning, fmt::format("cannot fetch {}: {}", what, outcome.error().message));
  });
  const MutexLock lock(mutex_);
  fetch.outcome = std::move(outcome);
  fetch.changed = std::chrono::steady_clock::now();
  has_ended_.notify_all();
}

Status ModelFetcher::transfer(Fetch& fetch) {
  const wire::FetchModel& model = fetch.model;
  const auto produce = source_ == kHub ? find_on_hub(model, stop_) : find_in_folder(source_, model, stop_);
  // The client's advice to set a token does not apply.
  if (!produce && produce.error().code == ErrorCode::kUnauthenticated)
    return Error{ErrorCode::kNotFound, "the repository is not public, and a node uses no token"};
  TIDELINE_CHECK_OK(produce);
  return store_.add_public(model.hash, model.total_bytes, fetch.owner, [&](const SegmentStore::Receiver& receive) {
    return (*produce)([&](std::string_view bytes) -> Status {
      if (stop_.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
      TIDELINE_CHECK_OK(receive(bytes));
      const MutexLock lock(mutex_);
      fetch.have_bytes += bytes.size();
      fetch.changed = std::chrono::steady_clock::now();
      return {};
    });
  });
}

}  // namespace tideline
