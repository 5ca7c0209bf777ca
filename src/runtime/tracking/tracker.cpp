#include "runtime/tracking/tracker.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <set>
#include <utility>

#include "runtime/tracking/assignment.h"

namespace tideline::tracking {
namespace {

// ByteTrack's thresholds. Boxes below this score are ignored.
constexpr double kLowScore = 0.1;
// The least overlap times score in the first pass, overlap in the second, and overlap times score for unconfirmed tracks.
constexpr double kFirstPassMin = 0.2, kSecondPassMin = 0.5, kUnconfirmedMin = 0.3;

// The pass by distance: the 99 % quantile of chi-squared with two degrees of freedom, the longest jump in sizes of the box, and
// the largest ratio of heights.
constexpr double kSurpriseMax = 9.21, kJumpMax = 3, kGrowthMax = 1.5;
// An object may have turned while it was missed once, if its last box is no older than this.
constexpr std::int64_t kTurnMsMax = 1'000;
constexpr double kUntrackedOverlap = 0.1;
// The pass along a line: the longest step in sizes of the box, and the error of the third box as a share of its step.
constexpr double kLineStepMax = 12, kLineErrorMax = 0.35;
// Among more single sightings than this, three lie on a line by chance.
constexpr std::size_t kLineSightingsMax = 24;
// Labels flicker, so another label only makes a match less attractive.
constexpr double kOtherLabelFactor = 0.5;
// A label replaces the present one when it has this many times its votes.
constexpr double kLabelLead = 1.5;
constexpr std::size_t kVotesMax = 8;

// Two frames at 5 a second, five at 25.
constexpr std::int64_t kConfirmMs = 150;
constexpr std::int64_t kUnconfirmedHoldMs = 400;
// An object that vanishes where it has long stood is probably hidden. It is held for a part of that time, up to a limit.
constexpr std::int64_t kRestPerHold = 4, kHoldMsMax = 30'000;
// One whose score hovers around the detector's threshold is held this long for each time that it has returned, up to a limit.
constexpr std::int64_t kFlickerHoldMs = 30'000, kFlickerHoldMsMax = 600'000;
constexpr double kRestOverlap = 0.5;
// Two boxes may show one object if so much of the smaller lies in the larger, and that is at most so many times as large.
constexpr double kPartShare = 0.7, kPartRatioMax = 4;
// The detector has doubts about such a second box. From this score on, a box may be a visitor in front of a resting object.
constexpr double kClearScore = 0.7;
// A track that overlaps the place of its last rest so much has not left it.
constexpr double kReturnOverlap = 0.7;
// An object that has stood this long has rested. It sets off at no more than this many heights of its box per second.
constexpr std::int64_t kRestedMs = 1'000;
constexpr double kStartSpeedMax = 1.5;
// A velocity says nothing about the time beyond this.
constexpr std::int64_t kPredictionMsMax = 3'000;
// Keeps squares of coordinates and sizes within the range of a double.
constexpr double kCoordinateMax = 1e9, kSideMin = 1e-9;

struct Candidate {
  std::size_t index = 0;  // in the frame
  Rect rect;
  double score = 0;
  const ScoredClass* prediction = nullptr;
  bool is_taken = false;
  bool is_untracked_object = false;  // it continues a box that had no track
  bool is_followed = false;
};

// The best first.
std::vector<Candidate> candidates_of(const Tracker::Frame& frame) {
  // In heights of the image.
  const double scale = frame.size && frame.size->height > 0 ? 1.0 / frame.size->height : 1.0;
  std::vector<Candidate> candidates;
  for (std::size_t i = 0; i < frame.boxes.size(); ++i) {
    const Detection& box = frame.boxes[i];
    const Rect rect{(box.x1 + box.x2) / 2 * scale, (box.y1 + box.y2) / 2 * scale, (box.x2 - box.x1) * scale,
                    (box.y2 - box.y1) * scale};
    const double score = box.prediction.score.value_or(1);
    // Each comparison is false for NaN.
    const bool is_box = rect.width > kSideMin && rect.height > kSideMin &&
                        std::abs(rect.x) + std::abs(rect.y) + rect.width + rect.height < kCoordinateMax;
    if (is_box && std::isfinite(score) && score >= std::min(kLowScore, frame.start_score))
      candidates.push_back({.index = i, .rect = rect, .score = std::min(score, 1.0), .prediction = &box.prediction});
  }
  std::ranges::stable_sort(candidates, std::greater{}, &Candidate::score);
  candidates.resize(std::min(candidates.size(), kTrackedBoxesMax));
  return candidates;
}

// By name where there is one: the numbers change with the model.
bool is_same_label(const ScoredClass& a, const ScoredClass& b) {
  return a.label == b.label && (a.label || a.class_id == b.class_id);
}

void add_vote(Track& track, const Candidate& box) {
  std::vector<Track::Vote>& votes = track.votes;
  auto vote = std::ranges::find_if(votes, [&](const Track::Vote& one) { return is_same_label(one.best, *box.prediction); });
  if (vote == votes.end()) {
    if (votes.size() == kVotesMax)
      votes.erase(std::ranges::min_element(votes.begin() + 1, votes.end(), {}, &Track::Vote::weight));
    vote = votes.insert(votes.end(), {.best = *box.prediction});
  }
  if (box.prediction->score > vote->best.score) vote->best = *box.prediction;
  vote->weight += box.score;
  // Nobody has seen the label of an unconfirmed track, so it may change freely.
  if (vote->weight > (track.is_confirmed ? kLabelLead : 1) * votes.front().weight) std::swap(*vote, votes.front());
}

bool has_rested(const Track& track) { return track.last_ms - track.rest.since_ms >= kRestedMs; }

// A detector also gives boxes of a part of an object, and of an object with its neighbour.
bool may_show_the_same(const Rect& a, const Rect& b) {
  const auto [smaller, larger] = std::minmax({a.width * a.height, b.width * b.height});
  const double shared = overlap(a, b);
  return larger < kPartRatioMax * smaller && shared * (smaller + larger) / (1 + shared) > kPartShare * smaller;
}

bool rests_in(const Track& track, const Candidate& box) {
  return box.score < kClearScore && track.is_confirmed && has_rested(track) && is_same_label(track.label(), *box.prediction) &&
         may_show_the_same(track.rest.place, box.rect);
}

void take_box(Track& track, Candidate& box, std::int64_t now_ms) {
  box.is_taken = true;
  track.box = box.index;
  track.restart = BoxMotion(box.rect);
  track.was_missing = track.missing_since_ms.has_value();
  if (track.misses > 0 && box.score < kClearScore) ++track.rest.flickers;
  track.missing_since_ms.reset();
  track.misses = 0;
  add_vote(track, box);
  track.is_confirmed = track.is_confirmed || (!box.is_followed && now_ms - track.first_ms >= kConfirmMs);
  if (!may_show_the_same(track.rest.place, box.rect)) {
    if (has_rested(track)) track.departure = {track.rest, now_ms};
    track.rest = {box.rect, now_ms};
  } else if (now_ms > track.rest.since_ms) {
    const double weight = 1.0 / ++track.rest.boxes;
    for (const auto part : {&Rect::x, &Rect::y, &Rect::width, &Rect::height})
      track.rest.place.*part = std::lerp(track.rest.place.*part, box.rect.*part, weight);
  }
  if (track.departure && overlap(track.departure->from.place, box.rect) > kReturnOverlap)
    track.rest = std::exchange(track.departure, std::nullopt)->from;
  track.previous = std::exchange(track.last, box.rect);
  track.last_ms = now_ms;
}

// Matches the remaining tracks and boxes. `gain` is above 0 for a possible pair. A matched track continues with `motion`.
template <class Gain>
void match_pass(std::vector<Track>& tracks, std::vector<Candidate>& boxes, std::int64_t now_ms, const Gain& gain,
                BoxMotion Track::*motion = &Track::motion) {
  std::vector<Pairing> pairs;
  for (std::size_t row = 0; row < tracks.size(); ++row) {
    if (tracks[row].box) continue;
    const Rect expected = (tracks[row].*motion).estimate();
    for (std::size_t column = 0; column < boxes.size(); ++column) {
      if (boxes[column].is_taken || (tracks[row].has_faded && !rests_in(tracks[row], boxes[column]))) continue;
      if (const double value = gain(tracks[row], expected, boxes[column]); value > 0)
        pairs.push_back(
            {row, column, is_same_label(tracks[row].label(), *boxes[column].prediction) ? value : kOtherLabelFactor * value});
    }
  }
  for (const Pairing& pair : best_assignment(pairs)) {
    tracks[pair.row].motion = tracks[pair.row].*motion;
    tracks[pair.row].motion.correct(boxes[pair.column].rect);
    take_box(tracks[pair.row], boxes[pair.column], now_ms);
  }
}

// The doubtful boxes at the place of a resting object are its own. It takes the best if it has none, and the others get no track.
void match_resting(std::vector<Track>& tracks, std::vector<Candidate>& boxes, std::int64_t now_ms) {
  match_pass(tracks, boxes, now_ms, [&](const Track& track, const Rect& /*expected*/, const Candidate& box) {
    return rests_in(track, box) ? overlap(track.rest.place, box.rect) : 0;
  });
  std::erase_if(boxes, [&](const Candidate& box) {
    return !box.is_taken && std::ranges::any_of(tracks, [&](const Track& track) { return rests_in(track, box); });
  });
}

bool is_within_reach(const Track& track, const Candidate& box, std::int64_t now_ms) {
  const double reach = kStartSpeedMax * track.last.height * static_cast<double>(now_ms - track.last_ms) / 1e3;
  return !has_rested(track) || std::hypot(box.rect.x - track.last.x, box.rect.y - track.last.y) <= reach;
}

// At low rates, and after a gap, an object's boxes no longer overlap.
double gain_by_distance(const Track& track, const BoxMotion& motion, const Candidate& box, std::int64_t now_ms) {
  if (!is_within_reach(track, box, now_ms)) return 0;
  const Rect expected = motion.estimate();
  const double jump = kJumpMax * std::max(expected.width, expected.height);
  if (std::abs(box.rect.x - expected.x) > jump || std::abs(box.rect.y - expected.y) > jump) return 0;
  const double growth = std::max(box.rect.height / expected.height, expected.height / box.rect.height);
  if (growth > kGrowthMax || !is_same_label(track.label(), *box.prediction)) return 0;
  return (kSurpriseMax - motion.surprise(box.rect)) / growth;
}

// Above 0 if two single sightings and the box are one object at a steady velocity.
double gain_along_line(const Track& first, const Track& second, const Candidate& box, std::int64_t now_ms) {
  const auto is_alike = [&](const Track& track, const Rect& next) {
    return is_same_label(track.label(), *box.prediction) &&
           std::max(track.last.height / next.height, next.height / track.last.height) <= kGrowthMax;
  };
  if (first.last_ms >= second.last_ms || !is_alike(first, second.last) || !is_alike(second, box.rect)) return 0;
  const double ratio = static_cast<double>(now_ms - second.last_ms) / static_cast<double>(second.last_ms - first.last_ms);
  const double dx = (second.last.x - first.last.x) * ratio, dy = (second.last.y - first.last.y) * ratio;
  const double step = std::hypot(dx, dy), size = std::max(second.last.width, second.last.height);
  if (step == 0 || step > kLineStepMax * size) return 0;
  // Perspective and uneven frame times move a box along its way, and much less across it.
  const double error_x = box.rect.x - second.last.x - dx, error_y = box.rect.y - second.last.y - dy;
  if (std::abs(error_x * dy - error_y * dx) / step > size / 2) return 0;
  return kLineErrorMax - std::hypot(error_x, error_y) / step;
}

// A small, fast object starts a track in every frame, because two distant boxes prove nothing. Three on a line do.
void match_along_lines(std::vector<Track>& tracks, std::vector<Candidate>& boxes, std::int64_t now_ms, double start_score) {
  std::vector<std::size_t> singles;
  for (std::size_t i = 0; i < tracks.size(); ++i)
    if (!tracks[i].box && tracks[i].first_ms == tracks[i].last_ms) singles.push_back(i);
  if (singles.size() > kLineSightingsMax) return;
  struct Line {
    double gain = 0;
    std::size_t first = 0, second = 0;
    Candidate* box = nullptr;
  };
  std::vector<Line> lines;
  for (Candidate& box : boxes) {
    if (box.is_taken || box.is_untracked_object || box.score < start_score) continue;
    for (const std::size_t first : singles)
      for (const std::size_t second : singles)
        if (const double gain = gain_along_line(tracks[first], tracks[second], box, now_ms); gain > 0)
          lines.push_back({gain, first, second, &box});
  }
  std::ranges::stable_sort(lines, std::greater{}, &Line::gain);
  std::set<std::uint64_t> used;
  for (const Line& line : lines) {
    const Track& first = tracks[line.first];
    Track& track = tracks[line.second];
    if (line.box->is_taken || used.contains(first.id) || used.contains(track.id)) continue;
    used.insert({first.id, track.id});
    track.motion = BoxMotion(track.last, line.box->rect, static_cast<double>(now_ms - track.last_ms) / 1e3);
    track.first_ms = first.first_ms;
    take_box(track, *line.box, now_ms);
  }
  std::erase_if(tracks, [&](const Track& track) { return !track.box && used.contains(track.id); });
}

// Whoever appears near that edge is more likely the next visitor than this one.
bool has_left_image(const Track& track, const Rect& expected, const std::optional<Detections::Size>& size) {
  if (track.misses < 2 || !size || size->height == 0) return false;
  return expected.x < 0 || expected.x * size->height > size->width || expected.y < 0 || expected.y > 1;
}

// A box that no track has taken, at the place that a track has just left: the object never left. Its track returns, and whatever
// the track has followed meanwhile gets a track of its own.
void undo_departures(std::vector<Track>& tracks, std::vector<Candidate>& boxes, std::int64_t now_ms, std::uint64_t& last_id) {
  for (std::size_t i = 0, count = tracks.size(); i < count; ++i) {
    Track& track = tracks[i];
    if (!track.departure) continue;
    const auto box = std::ranges::find_if(boxes, [&](const Candidate& one) {
      return !one.is_taken && overlap(track.departure->from.place, one.rect) > kRestOverlap &&
             is_same_label(track.label(), *one.prediction);
    });
    if (box == boxes.end()) continue;
    Track other = track;
    track.motion = BoxMotion(box->rect);
    track.rest = track.departure->from;
    track.last = track.rest.place;
    track.departure.reset();
    take_box(track, *box, now_ms);
    if (!other.box) continue;
    other.split_from = std::exchange(other.id, ++last_id);
    other.first_ms = std::exchange(other.departure, std::nullopt)->time_ms;
    other.is_confirmed = now_ms - other.first_ms >= kConfirmMs;
    tracks.push_back(std::move(other));
  }
}

bool is_cut_off(const Rect& box, const std::optional<Detections::Size>& size) {
  constexpr double kInnerShare = 0.98;
  if (!size || size->height == 0) return false;
  // Boxes are in heights of the image.
  const double width = static_cast<double>(size->width) / size->height;
  return std::abs(2 * box.x - width) + box.width > kInnerShare * width || std::abs(2 * box.y - 1) + box.height > kInnerShare;
}

// Between sparse frames, an object that comes or goes changes its height beyond recognition where the image's edge cuts it off.
void match_at_edges(std::vector<Track>& tracks, std::vector<Candidate>& boxes, const Tracker::Frame& frame) {
  match_pass(tracks, boxes, frame.time_ms, [&](const Track& track, const Rect& /*expected*/, const Candidate& box) {
    const bool is_possible = !track.missing_since_ms && box.score >= frame.start_score &&
                             is_same_label(track.label(), *box.prediction) && is_within_reach(track, box, frame.time_ms) &&
                             (is_cut_off(track.last, frame.size) || is_cut_off(box.rect, frame.size));
    return is_possible ? 1 / (1 + std::hypot(track.last.x - box.rect.x, track.last.y - box.rect.y)) : 0;
  });
}

// Time counts from the first frame without the object, so a gap between frames ends no track.
bool is_overdue(const Track& track, std::int64_t now_ms) {
  if (!track.missing_since_ms) return false;
  const std::int64_t missing_ms = now_ms - *track.missing_since_ms;
  if (!track.is_confirmed) return missing_ms >= kUnconfirmedHoldMs;
  return missing_ms >= std::clamp((*track.missing_since_ms - track.rest.since_ms) / kRestPerHold, kHoldMs, kHoldMsMax);
}

bool has_ended(const Track& track, std::int64_t now_ms) {
  return is_overdue(track, now_ms) &&
         now_ms - track.missing_since_ms.value_or(now_ms) >= std::min(track.rest.flickers * kFlickerHoldMs, kFlickerHoldMsMax);
}

}  // namespace

void Tracker::update(const Frame& frame) {
  const std::int64_t now = frame.time_ms;
  const double seconds = static_cast<double>(std::clamp<std::int64_t>(now - time_ms_, 0, kPredictionMsMax)) / 1e3;
  const bool is_sparse = now - time_ms_ > kSparseGapMs;
  // Between sparse frames a hold runs out unnoticed, and the track would take the next visitor.
  if (!frame.is_followed && is_sparse)
    std::erase_if(tracks_, [&](const Track& track) { return track.misses >= 2 && has_ended(track, now); });
  for (Track& track : tracks_) {
    track.box.reset();
    track.has_faded = track.rest.flickers > 0 && is_overdue(track, time_ms_);
    track.split_from = 0;
    if (track.departure && time_ms_ - track.departure->time_ms >= kHoldMs) track.departure.reset();
    if (track.missing_since_ms && now - *track.missing_since_ms > kPredictionMsMax) continue;
    track.motion.predict(seconds);
    track.restart.predict(seconds);
  }
  time_ms_ = now;
  std::vector<Candidate> boxes = candidates_of(frame);
  for (Candidate& box : boxes) box.is_followed = frame.is_followed;
  const auto is_high = [&](const Candidate& box) { return box.score >= frame.start_score; };
  match_pass(tracks_, boxes, now, [&](const Track& track, const Rect& expected, const Candidate& box) {
    return track.is_confirmed && is_high(box) ? overlap(expected, box.rect) * box.score - kFirstPassMin : 0;
  });
  // Also for tracks that were missing: a parked car's score may hover around the detector's threshold.
  match_pass(tracks_, boxes, now, [&](const Track& track, const Rect& expected, const Candidate& box) {
    return track.is_confirmed ? overlap(expected, box.rect) - kSecondPassMin : 0;
  });
  match_pass(tracks_, boxes, now, [&](const Track& track, const Rect& expected, const Candidate& box) {
    if (track.is_confirmed) return 0.0;
    const double shared = overlap(expected, box.rect);
    return std::max(is_high(box) ? shared * box.score - kUnconfirmedMin : 0, (shared - kSecondPassMin) * box.score);
  });
  match_resting(tracks_, boxes, now);
  // An object whose scores have been too low for a track is not one that is missing elsewhere.
  for (Candidate& box : boxes)
    box.is_untracked_object = !box.is_taken && std::ranges::any_of(untracked_, [&](const std::vector<Rect>& earlier) {
      return std::ranges::any_of(earlier, [&](const Rect& rect) { return overlap(rect, box.rect) > kUntrackedOverlap; });
    });
  for (const bool takes_high : {true, false}) {
    // Low scores are often false, so they continue only tracks that were seen a moment ago.
    const auto may_take = [&](const Track& track, const Candidate& box) {
      if (box.is_untracked_object && track.is_confirmed && overlap(track.last, box.rect) == 0) return false;
      return is_high(box) == takes_high && (takes_high || track.misses < 2);
    };
    match_pass(tracks_, boxes, now, [&](const Track& track, const Rect& expected, const Candidate& box) {
      const bool is_possible = may_take(track, box) && !has_left_image(track, expected, frame.size);
      return is_possible ? gain_by_distance(track, track.motion, box, now) : 0;
    });
    // An object that starts, stops or turns is not where its velocity says, but still near its last box.
    const auto gain_after_turn = [&](const Track& track, const Rect& /*expected*/, const Candidate& box) {
      const bool is_recent = !track.missing_since_ms || (track.misses < 2 && now - track.last_ms <= kTurnMsMax);
      return may_take(track, box) && is_recent ? gain_by_distance(track, track.restart, box, now) : 0;
    };
    match_pass(tracks_, boxes, now, gain_after_turn, &Track::restart);
  }
  if (is_sparse) match_at_edges(tracks_, boxes, frame);
  undo_departures(tracks_, boxes, now, last_id_);
  match_along_lines(tracks_, boxes, now, frame.start_score);

  for (Track& track : tracks_) {
    if (track.box) continue;
    track.missing_since_ms = track.missing_since_ms.value_or(now);
    if (!frame.is_followed) track.misses = std::min(track.misses + 1, 2);
  }
  // An object may be back in a frame that no model has seen.
  if (!frame.is_followed) std::erase_if(tracks_, [&](const Track& track) { return has_ended(track, now); });
  for (Candidate& box : boxes) {
    if (box.is_taken || !is_high(box) || box.is_followed) continue;
    take_box(tracks_.emplace_back(++last_id_, box.rect, now), box, now);
  }
  untracked_[1] = std::exchange(untracked_[0], {});
  for (const Candidate& box : boxes)
    if (!box.is_taken) untracked_[0].push_back(box.rect);
  if (tracks_.size() <= kTracksMax) return;
  std::ranges::stable_sort(tracks_, std::greater{}, [&](const Track& track) {
    return std::pair(track.box || track.is_confirmed, track.missing_since_ms.value_or(now + 1));
  });
  tracks_.erase(tracks_.begin() + kTracksMax, tracks_.end());
  std::ranges::sort(tracks_, {}, &Track::id);
}

std::vector<std::uint64_t> Tracker::identify(const Frame& frame) const {
  const double seconds = static_cast<double>(frame.time_ms - time_ms_) / 1e3;
  const std::vector<Candidate> boxes = candidates_of(frame);
  std::vector<Pairing> pairs;
  for (std::size_t row = 0; row < tracks_.size(); ++row) {
    const Rect expected = tracks_[row].motion.estimate(seconds);
    for (std::size_t column = 0; column < boxes.size(); ++column)
      if (const double gain = overlap(expected, boxes[column].rect) - kFirstPassMin; gain > 0)
        pairs.push_back({row, column, gain});
  }
  std::vector<std::uint64_t> ids(frame.boxes.size());
  for (const Pairing& pair : best_assignment(pairs)) ids[boxes[pair.column].index] = tracks_[pair.row].id;
  return ids;
}

}  // namespace tideline::tracking
