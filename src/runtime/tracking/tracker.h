// Tracker: gives the boxes of successive frames the ids of their objects, by ByteTrack's rule (Zhang et al., ECCV 2022) with
// times instead of frame counts. docs/internals/tracking.md has the rule and where it differs from the paper.
//
// Deterministic. Not thread-safe.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "net/results/model_result.h"
#include "runtime/sinks/visit.h"
#include "runtime/tracking/box_motion.h"

namespace tideline::tracking {

// These bound the time for one frame. Beyond them, the boxes with the lowest scores get no track, and the tracks that have been
// missing longest end early.
inline constexpr std::size_t kTrackedBoxesMax = 256;
inline constexpr std::size_t kTracksMax = 512;
// How long an object may be missing, or outside its zone, before it has gone. The same as for `changes`.
inline constexpr std::int64_t kHoldMs = 3'000;
// After a longer gap between frames a passer-by may be anywhere, or gone.
inline constexpr std::int64_t kSparseGapMs = 1'300;

struct Track {
  Track(std::uint64_t number, const Rect& first, std::int64_t now_ms)
      : id(number),
        motion(first),
        restart(first),
        first_ms(now_ms),
        last(first),
        last_ms(now_ms),
        previous(first),
        rest{first, now_ms} {}

  std::uint64_t id;                // from 1
  std::optional<std::size_t> box;  // its index in the last frame; none: it was missing
  bool is_confirmed = false;       // seen often enough to be an object

  struct Vote {
    ScoredClass best;  // a label with its best score
    double weight = 0;
  };
  std::vector<Vote> votes;  // the object's label first
  const ScoredClass& label() const { return votes.front().best; }

  BoxMotion motion;
  BoxMotion restart;  // from its last box alone, with an unknown velocity
  std::int64_t first_ms;
  std::optional<std::int64_t> missing_since_ms;
  int misses = 0;  // in a row, without followed frames
  Rect last;       // its last box
  std::int64_t last_ms;
  Rect previous;             // the box before that, if there is one
  bool was_missing = false;  // between the two

  struct Rest {
    Rect place;  // the mean of its boxes there
    std::int64_t since_ms;
    double boxes = 1;
    std::int64_t flickers = 0;  // how often it was missed there, and returned with a doubtful box
  };
  Rest rest;
  bool has_faded = false;  // it is held only for its flickers, and takes only doubtful boxes at its place
  // It has just left a place where it had rested. That may be wrong: the detector may have missed it while another came near.
  struct Departure {
    Rest from;
    std::int64_t time_ms;
  };
  std::optional<Departure> departure;
  // In the frame that proves a departure wrong: the track that had taken this object's boxes since `first_ms`. Otherwise 0.
  std::uint64_t split_from = 0;
};

class Tracker {
 public:
  struct Frame {
    std::span<const Detection> boxes = {};
    std::int64_t time_ms = 0;                   // never less than that of the previous frame
    std::optional<Detections::Size> size = {};  // of the image; it may change from frame to frame
    double start_score = answers::kVisitScore;  // the least score of a box that starts a track
    bool is_followed = false;                   // no model has seen it, so it neither starts nor confirms a track
  };
  void update(const Frame& frame);
  // For a frame that later ones have overtaken: the id of each box, or 0. `time_ms` is before that of the last update().
  std::vector<std::uint64_t> identify(const Frame& frame) const;
  // Ends all tracks. Their ids are not used again.
  void clear() { tracks_.clear(); }

  // By rising id.
  const std::vector<Track>& tracks() const { return tracks_; }

 private:
  std::vector<Track> tracks_;
  std::array<std::vector<Rect>, 2> untracked_;  // the boxes that got no track in the last two frames
  std::uint64_t last_id_ = 0;
  std::int64_t time_ms_ = 0;
};

}  // namespace tideline::tracking
