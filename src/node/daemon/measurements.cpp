#include "node/daemon/measurements.h"

#include <algorithm>
#include <charconv>
#include <csignal>
#include <filesystem>
#include <optional>
#include <random>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/error_json.h"
#include "core/base/error_reason.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/refusals.h"
#include "core/base/text.h"
#include "core/platform/child_environment.h"
#include "core/platform/files.h"
#include "core/platform/machine.h"
#include "core/platform/memory_ceiling.h"
#include "core/platform/process.h"
#include "core/platform/temp_folder.h"
#include "planning/profile/short_profile.h"

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;
using Kind = wire::MeasureModel::Kind;

// How soon the end of the node, or of whoever asked, is noticed.
constexpr std::chrono::milliseconds kLook{100};
constexpr std::chrono::seconds kLastWord{2};
// Of what the process has said when it failed.

// A file's name, or folders before it: nothing that leads out of the folder.
bool is_inside(const std::string& name) {
  const std::vector<std::string> parts = split(name, '/');
  return name.find('\0') == std::string::npos && parts.back() != "." &&
         std::none_of(parts.begin(), parts.end(), [](const std::string& part) { return part.empty() || part == ".."; });
}

// Where each file of the question goes, relative to the folder of its measurement.
std::vector<std::string> places_of(const wire::MeasureModel& question) {
  std::vector<std::string> places;
  for (const wire::MeasureModel::File& file : question.files) {
    const std::size_t number = places.size();
    switch (file.kind) {
      case Kind::kModel:
      case Kind::kData: places.push_back("model/" + file.name); break;
      case Kind::kConfig: places.push_back("config/model.yaml"); break;
      case Kind::kPicture: places.push_back(fmt::format("pictures/{:04}", number)); break;
      case Kind::kValue: places.push_back(fmt::format("values/{}.npy", number)); break;
    }
  }
  return places;
}

Status check_names(const wire::MeasureModel& question) {
  std::vector<std::string> places = places_of(question);
  for (const wire::MeasureModel::File& file : question.files) {
    const bool is_file = file.kind == Kind::kModel || file.kind == Kind::kData;
    if (is_file && (!is_inside(file.name) || (file.kind == Kind::kModel && file.name.find('/') != std::string::npos)))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("'{}' is not a valid file name in the model's folder", printable(file.name, 100))};
  }
  std::sort(places.begin(), places.end());
  if (std::adjacent_find(places.begin(), places.end()) != places.end())
    return Error{ErrorCode::kInvalidArgument, "two files of the model have the same name"};
  return {};
}

// `tideline profile` and its arguments.
std::vector<std::string> command_of(const wire::MeasureModel& question, const std::string& program, const std::string& folder,
                                    const Engine& engine, const NodeOptions& node) {
  const std::vector<std::string> places = places_of(question);
  std::vector<std::string> words{program, "profile"};
  std::size_t pictures = 0;
  for (const wire::MeasureModel::File& file : question.files) pictures += file.kind == Kind::kPicture ? 1 : 0;
  for (std::size_t i = 0; i < places.size(); ++i) {
    const std::string path = folder + "/" + places[i];
    switch (question.files[i].kind) {
      case Kind::kModel: words.push_back(path); break;
      case Kind::kData: break;
      case Kind::kConfig: words.push_back("--config=" + path); break;
      case Kind::kPicture:
        if (pictures == 1) words.push_back("--input=" + path);
        break;
      case Kind::kValue: words.push_back(fmt::format("--input={}={}", question.files[i].name, path)); break;
    }
  }
  if (pictures > 1) words.push_back("--input=" + folder + "/pictures");
  for (const std::string& shape : question.shapes) words.push_back("--shape=" + shape);
  if (!question.codecs.empty()) words.push_back(fmt::format("--codecs={}", fmt::join(question.codecs, ",")));
  words.push_back(fmt::format("--cut-width={}", question.cut_width));
  words.push_back(node.uses_idle_cores ? fmt::format("--workers={}", node.workers)
                                       : fmt::format("--threads={}", engine.threads()));
  words.push_back("--device=" + engine.device());
  words.push_back(fmt::format("--time={}ms", question.time_ms));
  words.push_back("--out=" + folder + "/profile.json");
  if (node.memory_bytes > 0) words.push_back(fmt::format("--memory={}B", node.memory_bytes));
  words.insert(words.end(), {"--background", "--output=json"});
  return words;
}

// The error that the process has printed as JSON, without the paths of this host.
std::optional<Error> reported_error(std::string line, const std::string& folder) {
  for (std::size_t at = line.find(folder); at != std::string::npos; at = line.find(folder, at)) {
    const std::size_t end = line.find_first_of("/\"", at + folder.size() + 1);
    line.erase(at, end == std::string::npos || line[end] != '/' ? folder.size() : end + 1 - at);
  }
  auto printed = nlohmann::json::parse(line, nullptr, false);
  if (!printed.contains("error") || !printed["error"].is_object()) return std::nullopt;
  // The caller has chosen the arguments.
  if (printed["error"]["code"] == "USAGE") printed["error"]["code"] = to_string(ErrorCode::kInvalidArgument);
  return error_from_json(printed["error"]);
}

std::uint64_t random_number() {
  std::random_device source;
  return (std::uint64_t{source()} << 32 | source()) | 1;
}

}  // namespace

struct Measurements::Job {
  const std::uint64_t number;
  const wire::MeasureModel question;
  const std::string owner;
  std::vector<std::shared_ptr<void>> kept;  // its files in the store
  // Guarded by the mutex:
  SteadyTime asked_at;
  std::uint32_t done_ppm = 0;
  std::string what = "waiting for other measurements";
  std::shared_ptr<const std::string> profile;
  std::optional<Error> failed;
  bool is_fetched = false;
  bool has_ended() const { return profile || failed; }
  bool is_unfetched() const { return profile && !is_fetched; }
  bool is_short() const { return Millis(question.time_ms) <= kShortProfileTime; }
  bool is_forgotten() const {
    return Clock::now() - asked_at > (is_unfetched() ? std::chrono::seconds(kProfileUnfetched) : kMeasureForgotten);
  }
};

Measurements::Measurements(const NodeOptions& options, SegmentStore& store, LoadedSegments& segments, const Engine& engine)
    : options_(options), store_(store), segments_(segments), engine_(engine), machine_(machine_kind()) {}

Measurements::~Measurements() { stop(); }

void Measurements::stop() {
  std::thread thread;
  {
    const std::lock_guard lock(mutex_);
    stops_ = true;
    thread.swap(thread_);
  }
  changed_.notify_all();
  if (thread.joinable()) thread.join();
}

Measurements::Part Measurements::part_of(const Job* job, std::uint64_t offset) const {
  Part part{
      .message = {.machine = machine_, .threads = static_cast<std::uint32_t>(engine_.threads()), .engine = engine_.version()},
      .profile = nullptr};
  if (job == nullptr) return part;
  part.message.number = job->number;
  part.message.done_ppm = job->done_ppm;
  part.message.what = job->what;
  part.profile = job->profile;
  if (part.profile) {
    part.message.bytes = part.profile->size();
    part.message.offset = std::min<std::uint64_t>(offset, part.profile->size());
  }
  return part;
}

Result<Measurements::Part> Measurements::begin(const wire::MeasureModel& question, const std::string& owner) {
  if (options_.profile_program.empty())
    return Error{ErrorCode::kUnsupported, fmt::format("node '{}' does not measure models", options_.name),
                 ErrorReason::kMissingFeature, options_.name};
  if (question.files.empty()) {
    Part about = part_of(nullptr, 0);
    if (options_.uses_idle_cores) about.message.cores = static_cast<std::uint32_t>(options_.workers);
    return about;
  }
  TIDELINE_CHECK_OK(check_names(question));
  const auto job =
      std::make_shared<Job>(Job{.number = random_number(), .question = question, .owner = owner, .asked_at = Clock::now()});
  for (const wire::MeasureModel::File& file : question.files) {
    job->kept.push_back(store_.keep(file.hash));
    if (!store_.has(file.hash))
      return Error{ErrorCode::kNotFound,
                   fmt::format("file '{}' of the model is not on this node; push it again", printable(file.name, 100)),
                   ErrorReason::kLostOnNode};
  }
  const std::lock_guard lock(mutex_);
  for (const auto& known : jobs_)
    if ((!known->has_ended() || known->is_unfetched()) && known->owner == owner && known->question == question) {
      known->asked_at = Clock::now();
      known->is_fetched = known->has_ended();
      return part_of(known.get(), 0);
    }
  if (stops_) return draining_error();
  // Who has asked for one that has ended has had it, or asks again.
  const auto is_own = [&](const auto& known) { return known->owner == owner; };
  const std::size_t own_max = owner.empty() ? kMeasurementsMax : default_quota(kMeasurementsMax);
  const auto is_full = [&] {
    return jobs_.size() >= kMeasurementsMax || static_cast<std::size_t>(std::ranges::count_if(jobs_, is_own)) >= own_max;
  };
  const auto is_spare = [&](const auto& known) { return is_own(known) && known->has_ended(); };
  if (is_full())
    if (const auto ended = std::ranges::find_if(jobs_, is_spare); ended != jobs_.end()) jobs_.erase(ended);
  if (is_full())
    return Error{ErrorCode::kOverloaded, fmt::format("{} models are being measured here already; try again later", jobs_.size())};
  if (!works_) {
    // The last thread has nothing more to do with the mutex.
    if (thread_.joinable()) thread_.join();
    thread_ = std::thread([this] { work(); });
    works_ = true;
  }
  jobs_.push_back(job);
  changed_.notify_all();
  return part_of(job.get(), 0);
}

Result<Measurements::Part> Measurements::part(std::uint64_t number, std::uint64_t offset, const std::string& owner) {
  const std::lock_guard lock(mutex_);
  const auto job = std::find_if(jobs_.begin(), jobs_.end(),
                                [&](const auto& known) { return known->number == number && known->owner == owner; });
  if (job == jobs_.end())
    return Error{ErrorCode::kNotFound, "this measurement has expired: request it again", ErrorReason::kLostOnNode};
  (*job)->asked_at = Clock::now();
  if ((*job)->failed) return *(*job)->failed;
  (*job)->is_fetched = (*job)->has_ended();
  return part_of(job->get(), offset);
}

bool Measurements::is_over(const Job& job) {
  const std::lock_guard lock(mutex_);
  return stops_ || job.is_forgotten();
}

std::shared_ptr<Measurements::Job> Measurements::next_job() const {
  auto next = std::ranges::find_if(jobs_, [](const auto& job) { return !job->has_ended() && job->is_short(); });
  if (next == jobs_.end()) next = std::ranges::find_if(jobs_, [](const auto& job) { return !job->has_ended(); });
  return next == jobs_.end() ? nullptr : *next;
}

bool Measurements::is_preempted(const Job& job) {
  const std::lock_guard lock(mutex_);
  return next_job().get() != &job;
}

void Measurements::work() {
  std::unique_lock lock(mutex_);
  while (!stops_) {
    std::erase_if(jobs_, [&](const auto& job) { return job->is_forgotten(); });
    if (jobs_.empty()) break;
    const std::shared_ptr<Job> job = next_job();
    if (!job) {
      changed_.wait_for(lock, kMeasureForgotten / 4);
      continue;
    }
    lock.unlock();
    Result<std::string> profile = [&]() -> Result<std::string> {
      try {
        return measure(*job);
      } catch (const std::exception& error) {
        return Error{ErrorCode::kOverloaded, fmt::format("the measurement failed: {}", error.what())};
      }
    }();
    if (!profile && profile.error().code == ErrorCode::kCancelled && !is_over(*job)) {
      lock.lock();
      continue;
    }
    job->kept.clear();
    if (!profile) log(LogLevel::kWarning, fmt::format("a model was not measured: {}", profile.error().message));
    lock.lock();
    if (profile)
      job->profile = std::make_shared<const std::string>(std::move(*profile));
    else
      job->failed = profile.error();
  }
  works_ = false;
}

Bytes Measurements::headroom(const Job& job, const Process& profiler) {
  Bytes room = memory_headroom(0, profiler.id());
  if (room > 0 || !job.is_short()) return room;
  profiler.signal(SIGSTOP);
  while (room == 0 && segments_.drop_one()) room = memory_headroom(0, profiler.id());
  if (room > 0) profiler.signal(SIGCONT);
  return room;
}

Result<std::string> Measurements::measure(Job& job) {
  const auto say = [&](std::uint32_t done_ppm, std::string what) {
    const std::lock_guard lock(mutex_);
    job.done_ppm = done_ppm;
    job.what = std::move(what);
  };
  say(0, "reading the model");
  TIDELINE_TRY(const TempFolder scratch, TempFolder::make("measuring", options_.store_folder));
  const std::string& folder = scratch.path();
  const std::vector<std::string> places = places_of(job.question);
  for (std::size_t i = 0; i < places.size(); ++i) {
    const std::string place = folder + "/" + places[i];
    TIDELINE_CHECK_OK(make_folders(std::filesystem::path(place).parent_path().string()));
    TIDELINE_CHECK_OK(store_.copy_to(job.question.files[i].hash, place));
  }
  const std::string& name = job.question.files.front().name;
  log(LogLevel::kInfo, fmt::format("measuring {}", printable(name, 100)));
  TIDELINE_TRY(Process process,
               Process::start({.words = command_of(job.question, options_.profile_program, folder, engine_, options_),
                               .pipe_output = true,
                               .error_file = "/dev/null",
                               .environment = helper_environment()}));
  std::string last_line;
  while (true) {
    const Bytes room = headroom(job, process);
    if (room == 0)
      return Error{
          ErrorCode::kOverloaded,
          fmt::format("'{}' cannot be measured within --memory {}", printable(name, 100), format_bytes(memory_ceiling())),
          ErrorReason::kMemoryLimit};
    const auto line = process.read_line(deadline_in(std::min(kLook, time_to_fill(room))), CancelToken());
    if (line) {
      last_line = *line;
      // "42 % blocks"
      std::uint32_t percent = 0;
      const auto [end, status] = std::from_chars(line->data(), line->data() + line->size(), percent);
      const std::string_view rest(end, static_cast<std::size_t>(line->data() + line->size() - end));
      if (status == std::errc() && percent <= 100 && rest.starts_with(" %"))
        say(percent * (limits::kShareMax / 100), std::string(rest.substr(std::min<std::size_t>(3, rest.size()))));
    } else if (line.error().code != ErrorCode::kDeadlineExceeded) {
      break;
    }
    if (is_over(job) || is_preempted(job)) {
      process.end(kLastWord);
      return Error{ErrorCode::kCancelled, "the measurement was cancelled, or the node is shutting down"};
    }
  }
  const ProcessEnd end = process.wait(deadline_in(kLastWord)).value_or(ProcessEnd{.signal = 9});
  if (!end.good()) {
    const Error silent{end.signal != 0 ? ErrorCode::kOverloaded : ErrorCode::kInternal,
                       "its process ended with " + to_string(end)};
    return with_context(reported_error(std::move(last_line), folder).value_or(silent),
                        fmt::format("'{}' cannot be measured", printable(name, 100)));
  }
  TIDELINE_TRY(std::string profile, read_file(folder + "/profile.json", limits::kConfigFileBytesMax));
  if (profile.empty()) return Error{ErrorCode::kInternal, "the profile is empty"};
  log(LogLevel::kInfo, fmt::format("measured {}", printable(name, 100)));
  return profile;
}

}  // namespace tideline
