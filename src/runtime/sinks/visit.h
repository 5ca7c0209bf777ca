// Visits and zone counts as events carry them (docs/formats/events.md). runtime/tracking makes them. Values.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "net/results/model_result.h"

namespace tideline::answers {

// ByteTrack's threshold: the score from which a box starts a track, and a visit counts for a sink without `score`.
inline constexpr double kVisitScore = 0.5;

// The stay of one tracked object in one zone. The result of its event has one box: the object in the best frame so far, which is
// also the event's picture.
struct Visit {
  enum class Type : std::uint8_t { kEnter, kLeave };
  Type type = Type::kEnter;
  std::string id = {};    // the same in both events, and unique
  std::string zone = {};  // or kWholeFrameZone
  std::uint64_t track = 0;
  std::string label = {};
  std::int64_t start_ms = 0;     // the first frame in the zone, since 1970
  std::int64_t snapshot_ms = 0;  // the best frame
  // Of a leave:
  std::int64_t end_ms = 0;  // the last frame in the zone
  std::string reason = {};  // "left", "lost", "timeout", "zone_removed", "stopped" or "crash"

  // For filters. Each label that the object has had during the visit, with its best score; not empty. When this list changes, the
  // enter is published again with the previous list in `earlier`. A filter passes the enter with which the visit first matches
  // it, and the leave of a visit that matches. So it pairs the two without state, whatever is reloaded in between.
  std::vector<ScoredClass> labels = {};
  std::vector<ScoredClass> earlier = {};
  bool is_beside_zones = false;  // of the whole frame although the task has zones, and so only for watches_whole_frame()
};

inline std::string event_id_of(const Visit& visit) {
  return visit.id + (visit.type == Visit::Type::kEnter ? "-enter" : "-leave");
}

// The objects that are visiting a zone.
struct ZoneObjects {
  std::string zone = {};
  std::vector<ScoredClass> objects = {};  // the present label of each, with its best score
};

}  // namespace tideline::answers
