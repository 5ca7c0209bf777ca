// Scene: the tracked objects of one camera and their visits of zones (docs/internals/tracking.md).
//
// Deterministic: the same events give the same visits, with the same ids. Not thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/units.h"
#include "core/endpoints/zone.h"
#include "runtime/sinks/event.h"
#include "runtime/sinks/event_filter.h"
#include "runtime/tracking/tracker.h"

namespace tideline::tracking {

// Of the snapshots of one camera's open visits. Beyond it, visits keep the snapshot that they have.
inline constexpr Bytes kSnapshotBytesMax = 32'000'000;

class Scene {
 public:
  // Adds tracks, zones and counts to the event of a frame, and returns the enters and leaves that it causes. `zones` may differ
  // from call to call. `arrived` is used only where the source's clock stands still or is stepped.
  // `adds_whole_frame`: also with zones, the whole frame has visits.
  // REQUIRES: boxes_of(*frame.result), and frame.id is unique.
  std::vector<answers::Event> see(answers::Event& frame, const std::vector<Zone>& zones, SteadyTime arrived,
                                  double start_score = answers::kVisitScore, bool adds_whole_frame = false);
  // The leaves of all open visits, at `time_ms` since 1970. Objects that are seen afterwards are new.
  std::vector<answers::Event> end(std::string_view reason, std::int64_t time_ms);
  // The enters of objects that the last frame alone has shown, once no frame is expected that could refute them.
  std::vector<answers::Event> open_first_sightings();
  // An enter, or a leave with the reason "stopped", of each open visit, for a sink that comes or goes. The visits continue.
  std::vector<answers::Event> open_visits(answers::Visit::Type type, std::int64_t time_ms) const;

  bool has_visits() const { return last_.has_value(); }

 private:
  // An object in a zone; a visit once it has an id.
  struct Stay {
    answers::Visit visit;
    std::string source;          // of its first frame, so that the enter and the leave have one topic
    std::int64_t first_ms = 0;   // on the scene's clock
    bool was_seen = false;       // in an earlier frame
    bool is_certain = false;     // seen often enough for a visit, which may still wait for the zone's minimum stay
    std::string unconfirmed_id;  // of the visit that its only sighting, in the last frame, would begin
    std::optional<std::int64_t> outside_since_ms;
    ScoredClass label;  // the track's
    // The best frame:
    double quality = -1;
    Detections result;
    std::shared_ptr<const std::string> picture;
    int orientation = 1;

    bool is_open() const { return !visit.id.empty(); }
  };
  using StayKey = std::pair<std::uint64_t, std::string>;  // track and zone
  struct Step;

  void add_tracks(Detections::Frame& image, const answers::Event& frame, double start_score, bool is_overtaken);
  void move_stays_to(const Track& track);
  void follow(const Track& track, std::size_t zone, Step& step);
  void keep_if_best(Stay& stay, const Detection& box, Step& step) const;
  bool has_room_for(const std::string& picture) const;
  void open_unrefuted(Step& step);
  void close_ended(Step& step);
  static answers::Event event_of(const Stay& stay, const answers::Event& frame);
  static answers::Event enter_unconfirmed(Stay& stay, const answers::Event& frame);
  static answers::Event leave_of(Stay& stay, std::string_view reason, const answers::Event& frame);

  answers::FrameClock clock_;
  std::int64_t time_ms_ = 0;
  // Of the last frame that was tracked:
  std::string source_;
  std::int64_t taken_ms_ = 0;
  bool is_slow_ = false;  // No prompt result could have followed it.
  Tracker tracker_;
  std::map<StayKey, Stay> stays_;
  std::optional<answers::Event> last_;  // the last frame without its content, while end() has a visit to report
};

}  // namespace tideline::tracking
