// Measurements: models that this node measures for whoever asks, one after the other, beside its other work.
//
// Each is `tideline profile --background` in a process of its own, at the lowest priority: requests of others have the processor
// first, and a model that takes too much memory costs that process and nothing else. The files of a model have come as segments
// do and are copied into a folder that goes with the process. Who asks for the same model while it is measured waits for the same
// measurement; one for which nobody has asked for kMeasureForgotten ends. An unfetched profile is kept for
// the next caller with the same request. A short measurement interrupts a full one, which starts again afterwards. A measurement
// belongs to `owner`, the authenticated name that began it (empty on plain TCP): no other can join or fetch it. Thread-safe.
//
//   TIDELINE_TRY(const auto begun, measurements.begin(question, owner));
//   TIDELINE_TRY(const auto part, measurements.part(begun.message.number, 0, owner));   // repeat until part.message.bytes > 0
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <string>
#include <thread>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/platform/process.h"
#include "models/engine/engine.h"
#include "net/wire/messages.h"
#include "node/daemon/options.h"
#include "node/daemon/segment_store.h"
#include "node/daemon/segments.h"

namespace tideline {

// So many may be under way or wait to be fetched; one runs at a time.
inline constexpr std::size_t kMeasurementsMax = 16;
// Nobody wants a measurement any more for which nobody has asked for so long.
inline constexpr std::chrono::seconds kMeasureForgotten{30};
// How long a profile waits for a caller that started its measurement and left.
inline constexpr std::chrono::hours kProfileUnfetched{24};

class Measurements {
 public:
  // All must outlive it.
  Measurements(const NodeOptions& options, SegmentStore& store, LoadedSegments& segments, const Engine& engine);
  ~Measurements();
  Measurements(const Measurements&) = delete;
  Measurements& operator=(const Measurements&) = delete;

  struct Part {
    wire::ProfilePiece message;
    std::shared_ptr<const std::string> profile;  // whole; null until it is there
  };
  // Begins to measure, or joins who has asked for the same. Without files: only what this node is. kUnsupported when it does not
  // measure; kNotFound when a file has not come; kInvalidArgument for names that lead out of the model's folder; kOverloaded.
  Result<Part> begin(const wire::MeasureModel& question, const std::string& owner);
  // kNotFound when there is no such measurement, or not any more; otherwise its own error, once it has one.
  Result<Part> part(std::uint64_t number, std::uint64_t offset, const std::string& owner);
  // Ends what is under way and begins nothing more.
  void stop();

 private:
  struct Job;

  Part part_of(const Job* job, std::uint64_t offset) const;
  void work();
  // The profile's text.
  Result<std::string> measure(Job& job);
  // Below the node's memory ceiling. Idle segments make room for a short measurement, for which a caller is waiting.
  Bytes headroom(const Job& job, const Process& profiler);
  bool is_over(const Job& job);
  // The job to run now; null: none. REQUIRES: mutex_ is held.
  std::shared_ptr<Job> next_job() const;
  bool is_preempted(const Job& job);

  const NodeOptions& options_;
  SegmentStore& store_;
  LoadedSegments& segments_;
  const Engine& engine_;
  const Sha256 machine_;

  std::mutex mutex_;
  std::condition_variable changed_;
  // Guarded by mutex_:
  std::list<std::shared_ptr<Job>> jobs_;  // in the order in which they came
  bool stops_ = false;
  bool works_ = false;  // the thread is there, and looks for another job before it ends
  std::thread thread_;
};

}  // namespace tideline
