#include "node/daemon/hired_workers.h"

#include <algorithm>
#include <array>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/base/log_level.h"
#include "core/base/text.h"
#include "core/platform/child_environment.h"
#include "net/transport/transport.h"

namespace tideline {
namespace {

// How soon the end of the caller or of the node is noticed while workers start.
constexpr std::chrono::milliseconds kHireLook{200};
constexpr std::chrono::seconds kHiredFarewell{2};

// "npy:digits/{worker}", and nothing that begins anywhere but in the folder.
Status check_data_name(const std::string& data) {
  constexpr std::array<std::string_view, 4> kKinds{"idx:", "npy:", "images:", "csv:"};
  const auto kind = std::find_if(kKinds.begin(), kKinds.end(), [&](std::string_view each) { return data.starts_with(each); });
  const auto wrong = [&](std::string_view why) {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the data '{}' {}; write idx:, npy:, images: or csv: and a name in the node's folder of data",
                             printable(data), why)};
  };
  if (kind == kKinds.end()) return wrong("have an unknown format");
  const std::filesystem::path name(data.substr(kind->size()));
  if (name.empty() || data.find('\0') != std::string::npos) return wrong("have no name");
  if (name.is_absolute() || std::any_of(name.begin(), name.end(), [](const auto& part) { return part == ".."; }))
    return wrong("are outside the data folder");
  return {};
}

}  // namespace

Result<std::unique_ptr<HiredWorkers>> HiredWorkers::start(const NodeOptions& options, const wire::HireWorkers& request,
                                                          const std::string& coordinator, std::atomic<std::uint32_t>& running,
                                                          const std::function<bool()>& is_over) {
  if (options.train_folder.empty())
    return Error{ErrorCode::kUnsupported,
                 fmt::format("training is disabled on node '{}': start it with --train DIR, its data folder", options.name),
                 ErrorReason::kMissingFeature, options.name};
  TIDELINE_CHECK_OK(check_data_name(request.data));
  std::vector<std::string> words{options.train_program,
                                 "worker",
                                 "--quiet",
                                 "--root",
                                 options.train_folder,
                                 "--data",
                                 request.data,
                                 "--listen",
                                 options.listen.host,
                                 "--first",
                                 std::to_string(request.first),
                                 "--count",
                                 std::to_string(request.count)};
  pass_on_log_level(words);
  std::ranges::copy(access_words(options.access), std::back_inserter(words));
  words.push_back("--coordinator=" + coordinator);
  if (!options.access.credentials) words.push_back("--name=" + options.name);
  if (++running > limits::kNodeWorkerProcessesMax) {
    --running;
    return Error{ErrorCode::kOverloaded, fmt::format("{} training runs are already active on this node; wait for one to finish",
                                                     limits::kNodeWorkerProcessesMax)};
  }
  auto process = Process::start({.words = std::move(words), .pipe_output = true, .environment = helper_environment()});
  if (!process) {
    --running;
    return process.error();
  }
  std::unique_ptr<HiredWorkers> workers(new HiredWorkers(std::move(*process), running));
  const SteadyTime deadline = deadline_in(limits::kTrainWorkerStart);
  while (workers->ports_.size() < request.count) {
    const auto line = workers->process_.read_line(deadline_in(kHireLook), CancelToken());
    if (line) {
      TIDELINE_TRY(const Address address, parse_address(std::string_view(*line).substr(line->rfind(' ') + 1)));
      workers->ports_.push_back(address.port);
    } else if (line.error().code != ErrorCode::kDeadlineExceeded) {
      return Error{ErrorCode::kDisconnected, "the workers exited during start-up; see this node's log"};
    } else if (is_over()) {
      return Error{ErrorCode::kCancelled, "the client no longer waits for these workers"};
    } else if (std::chrono::steady_clock::now() >= deadline) {
      return Error{ErrorCode::kDeadlineExceeded, "timed out waiting for the workers to start"};
    }
  }
  return workers;
}

HiredWorkers::~HiredWorkers() {
  process_.end(kHiredFarewell);
  --running_;
}

}  // namespace tideline
