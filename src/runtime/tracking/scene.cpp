#include "runtime/tracking/scene.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

namespace tideline::tracking {
namespace {

using answers::Event;
using answers::Visit;

// A visitor is outside only beyond this distance from the zone, in heights of its box. Boxes jitter by less.
constexpr double kZoneMargin = 0.15;
// Where frames are this far apart, one sighting in a zone is all that a passer-by gives.
constexpr std::int64_t kRareFramesMs = 900;
constexpr double kPassingOverlap = 0.2, kPassingGrowth = 1.15;
// A box that touches the image's edge shows a part of its object.
constexpr double kCutOffQuality = 0.5, kEdgeShare = 0.005;
constexpr std::size_t kVisitLabelsMax = 8;

// Measured from the middle of the box's lower edge, where an object stands on the ground. In heights of the box.
double distance_of(const Detection& box, const Zone& zone, const std::optional<Detections::Size>& size) {
  if (!size || size->width == 0 || size->height == 0) return HUGE_VAL;
  const double width = size->width, height = size->height;
  const Zone::Point foot{(box.x1 + box.x2) / 2 / width, box.y2 / height};
  if (!std::isfinite(foot[0]) || !std::isfinite(foot[1])) return HUGE_VAL;
  const double distance = distance_to_zone(zone, foot, width / height);
  return distance == 0 ? 0 : distance * height / std::max(box.y2 - box.y1, 1.0);
}

// Its box has moved and kept its height, unlike one that reaches into a zone because it is too large in a single frame.
bool is_passing_by(const Track& track) {
  return overlap(track.previous, track.last) < kPassingOverlap && track.last.height < kPassingGrowth * track.previous.height;
}

double snapshot_quality(const Detection& box, const std::optional<Detections::Size>& size) {
  const bool is_cut_off = size && (box.x1 < kEdgeShare * size->width || box.x2 > (1 - kEdgeShare) * size->width ||
                                   box.y1 < kEdgeShare * size->height || box.y2 > (1 - kEdgeShare) * size->height);
  return std::min(box.prediction.score.value_or(1), 1.0) * (is_cut_off ? kCutOffQuality : 1);
}

// Whether `labels` has changed.
bool note_label(std::vector<ScoredClass>& labels, const ScoredClass& label) {
  const auto known = std::ranges::find(labels, label.name(), &ScoredClass::name);
  if (known == labels.end()) {
    if (labels.size() == kVisitLabelsMax) return false;
    labels.push_back(label);
    return true;
  }
  if (!(label.score > known->score)) return false;
  known->score = label.score;
  return true;
}

}  // namespace

// One call of see().
struct Scene::Step {
  const Event& frame;
  const std::vector<Zone>& zones;
  const Detections& result;
  bool has_whole_frame = false;  // as one more zone, after the others
  double start_score = 0;
  std::int64_t gap_ms = 0;  // since the previous frame
  std::optional<bool> may_keep_picture = {};
  std::vector<Event> events = {};

  bool is_whole_frame(std::size_t zone) const { return zone == zones.size(); }
  std::string zone_name(std::size_t zone) const { return is_whole_frame(zone) ? std::string(kWholeFrameZone) : zones[zone].name; }
  bool has_zone_of(const Visit& visit) const {
    return visit.is_beside_zones ? has_whole_frame && !zones.empty() : has_zone(zones, visit.zone);
  }
};

std::vector<Event> Scene::see(Event& frame, const std::vector<Zone>& zones, SteadyTime arrived, double start_score,
                              bool adds_whole_frame) {
  Detections result = std::get<Detections>(*frame.result);
  Detections::Frame& image = result.frames.front();
  // A recording has no clock that could be stepped, and the speed at which it is read must not change its gaps.
  const SteadyTime taken = frame.position_ms ? SteadyTime(std::chrono::milliseconds(frame.taken_ms))
                                             : arrived - std::chrono::duration_cast<Nanos>(frame.latency.value_or(Millis(0)));
  const std::int64_t before_ms = std::exchange(time_ms_, clock_.advance(frame.taken_ms, taken));
  // Gateways that share a camera differ in latency. The frames of the slower one would drag the tracks back.
  const bool is_overtaken = time_ms_ == before_ms && frame.taken_ms < taken_ms_ && frame.source != source_;
  add_tracks(image, frame, start_score, is_overtaken);
  for (Detection& box : image.boxes)
    for (const Zone& zone : zones)
      if (distance_of(box, zone, image.size) == 0) box.zones.push_back(zone.name);

  Step step{.frame = frame,
            .zones = zones,
            .result = result,
            .has_whole_frame = zones.empty() || adds_whole_frame,
            .start_score = start_score,
            .gap_ms = time_ms_ - before_ms};
  const std::size_t zone_count = zones.size() + (step.has_whole_frame ? 1 : 0);
  open_unrefuted(step);
  close_ended(step);
  for (const Track& track : tracker_.tracks())
    for (std::size_t zone = 0; !is_overtaken && track.box && zone < zone_count; ++zone) follow(track, zone, step);

  frame.has_zones = !zones.empty();
  frame.zones.clear();
  for (std::size_t zone = 0; zone < std::max<std::size_t>(zones.size(), 1); ++zone)
    frame.zones.push_back({.zone = step.zone_name(zone)});
  last_.reset();
  is_slow_ = !frame.position_ms && frame.latency > Millis(kSparseGapMs);
  for (const auto& [key, stay] : stays_) {
    if (!stay.is_open() && stay.unconfirmed_id.empty()) continue;
    if (stay.is_open() && !stay.visit.is_beside_zones)
      std::ranges::find(frame.zones, key.second, &answers::ZoneObjects::zone)->objects.push_back(stay.label);
    if (!last_)
      last_ = Event{
          .task = frame.task, .source = frame.source, .taken_ms = frame.taken_ms, .number = frame.number, .nodes = frame.nodes};
  }
  std::vector<Event> events = std::move(step.events);
  frame.result = std::make_shared<const ModelResult>(std::move(result));
  frame.line = answers::event_json(frame);
  return events;
}

void Scene::add_tracks(Detections::Frame& image, const Event& frame, double start_score, bool is_overtaken) {
  const Tracker::Frame seen{.boxes = image.boxes,
                            .time_ms = time_ms_ - (is_overtaken ? taken_ms_ - frame.taken_ms : 0),
                            .size = image.size,
                            .start_score = start_score,
                            .is_followed = frame.origin.is_followed};
  if (is_overtaken) {
    const std::vector<std::uint64_t> ids = tracker_.identify(seen);
    for (std::size_t i = 0; i < ids.size(); ++i) image.boxes[i].track = ids[i];
    return;
  }
  source_ = frame.source;
  taken_ms_ = frame.taken_ms;
  tracker_.update(seen);
  for (const Track& track : tracker_.tracks()) {
    if (track.box) image.boxes[*track.box].track = track.id;
    if (track.split_from != 0) move_stays_to(track);
  }
}

// The stays that began while the other track followed this object are this object's.
void Scene::move_stays_to(const Track& track) {
  for (auto entry = stays_.lower_bound({track.split_from, ""});
       entry != stays_.end() && entry->first.first == track.split_from;) {
    const auto stay = entry++;
    if (stay->second.first_ms < track.first_ms) continue;
    if (!stay->second.is_open()) stay->second.visit.track = track.id;
    auto moved = stays_.extract(stay);
    moved.key().first = track.id;
    stays_.insert(std::move(moved));
  }
}

void Scene::open_unrefuted(Step& step) {
  for (auto& [key, stay] : stays_) {
    if (step.gap_ms <= kSparseGapMs || !step.has_zone_of(stay.visit)) stay.unconfirmed_id.clear();
    if (!stay.unconfirmed_id.empty()) step.events.push_back(enter_unconfirmed(stay, step.frame));
  }
}

Event Scene::enter_unconfirmed(Stay& stay, const Event& frame) {
  stay.is_certain = true;
  stay.visit.id = std::exchange(stay.unconfirmed_id, {});
  stay.visit.label = stay.label.name();
  stay.visit.labels = {stay.label};
  return event_of(stay, frame);
}

void Scene::close_ended(Step& step) {
  for (auto entry = stays_.begin(); entry != stays_.end();) {
    auto& [key, stay] = *entry;
    const bool has_its_zone = step.has_zone_of(stay.visit);
    if (has_its_zone && std::ranges::binary_search(tracker_.tracks(), key.first, {}, &Track::id)) {
      ++entry;
      continue;
    }
    const std::string_view reason = !has_its_zone ? "zone_removed" : stay.outside_since_ms ? "left" : "lost";
    if (stay.is_open()) step.events.push_back(leave_of(stay, reason, step.frame));
    entry = stays_.erase(entry);
  }
}

void Scene::follow(const Track& track, std::size_t zone, Step& step) {
  const Detections::Frame& image = step.result.frames.front();
  const Detection& box = image.boxes[*track.box];
  const StayKey key{track.id, step.zone_name(zone)};
  const bool is_inside = step.is_whole_frame(zone) || std::ranges::find(box.zones, key.second) != box.zones.end();
  auto entry = stays_.find(key);
  if (entry == stays_.end()) {
    if (!is_inside) return;
    entry = stays_.try_emplace(key).first;
    entry->second.visit = {.zone = key.second,
                           .track = track.id,
                           .start_ms = step.frame.taken_ms,
                           .is_beside_zones = step.is_whole_frame(zone) && !step.zones.empty()};
    entry->second.source = step.frame.source;
    entry->second.first_ms = time_ms_;
  }
  Stay& stay = entry->second;
  if (!is_inside && (!stay.is_certain || distance_of(box, step.zones[zone], image.size) > kZoneMargin)) {
    stay.outside_since_ms = stay.outside_since_ms.value_or(time_ms_);
    if (stay.is_certain && time_ms_ - *stay.outside_since_ms < kHoldMs) return;
    if (stay.is_open()) step.events.push_back(leave_of(stay, "left", step.frame));
    stays_.erase(entry);
    return;
  }
  stay.outside_since_ms.reset();
  // A missing track may have taken a false box somewhere else.
  const bool is_continued = !track.was_missing || overlap(track.previous, track.last) > 0;
  const double score = box.prediction.score.value_or(1);
  const bool is_passing = step.gap_ms >= kRareFramesMs && score >= step.start_score && is_passing_by(track);
  const bool is_confirmed = track.is_confirmed && is_continued && (stay.was_seen || is_passing);
  // Followed boxes prolong a visit, but only the model's own begin one.
  const bool is_computed = !step.frame.origin.is_followed;
  stay.is_certain = stay.is_certain || (is_computed && is_confirmed);
  stay.was_seen = true;
  stay.label = track.label();
  Visit& visit = stay.visit;
  visit.end_ms = visit.start_ms + (time_ms_ - stay.first_ms);
  keep_if_best(stay, box, step);
  if (!stay.is_open()) {
    if (!is_computed || (!step.is_whole_frame(zone) && time_ms_ - stay.first_ms < step.zones[zone].min_stay_ms)) return;
    // A node and the coordinator that fetches its results arrive at the same id.
    std::string id = fmt::format("{}-{:x}-{:x}", step.frame.id, *track.box, zone);
    if (!stay.is_certain) {
      const bool is_jitter = track.is_confirmed && overlap(track.previous, track.last) >= kPassingOverlap;
      if (score < step.start_score || is_jitter) return;
      // After one long gap the next is probably long too, and the visit would be late.
      stay.is_certain = step.gap_ms > kSparseGapMs;
      if (!stay.is_certain) {
        stay.unconfirmed_id = std::move(id);
        return;
      }
    }
    visit.id = std::move(id);
    visit.label = stay.label.name();
  }
  visit.earlier = visit.labels;
  if (note_label(visit.labels, stay.label)) step.events.push_back(event_of(stay, step.frame));
}

void Scene::keep_if_best(Stay& stay, const Detection& box, Step& step) const {
  const Detections::Frame& image = step.result.frames.front();
  const std::shared_ptr<const std::string>& picture = step.frame.picture;
  // The boxes of a repeated result belong to an earlier frame. Any frame with a picture beats all without one.
  // One with the result of a second model beats all whose crops were skipped.
  const double quality = snapshot_quality(box, image.size) * (step.frame.origin.is_repeated ? kCutOffQuality : 1) +
                         (box.second && box.second->result ? 4 : 0);
  if (quality + (picture ? 2 : 0) <= stay.quality) return;
  if (picture && !step.may_keep_picture) step.may_keep_picture = has_room_for(*picture);
  const bool keeps_picture = picture && *step.may_keep_picture;
  if (!keeps_picture && quality <= stay.quality) return;
  stay.quality = quality + (keeps_picture ? 2 : 0);
  stay.result = {.frames = {{.size = image.size, .boxes = {box}}}, .is_in_image = step.result.is_in_image};
  stay.picture = keeps_picture ? picture : nullptr;
  stay.orientation = step.frame.orientation;
  stay.visit.snapshot_ms = step.frame.taken_ms;
}

bool Scene::has_room_for(const std::string& picture) const {
  std::vector<const std::string*> kept;
  for (const auto& [key, stay] : stays_)
    if (stay.picture) kept.push_back(stay.picture.get());
  std::ranges::sort(kept);
  kept.erase(std::unique(kept.begin(), kept.end()), kept.end());
  Bytes bytes = picture.size();
  for (const std::string* other : kept) bytes += other->size();
  return kept.empty() || bytes <= kSnapshotBytesMax;
}

std::vector<Event> Scene::end(std::string_view reason, std::int64_t time_ms) {
  std::vector<Event> events;
  for (auto& [key, stay] : stays_) {
    if (!last_) break;
    last_->taken_ms = time_ms;
    if (is_slow_ && !stay.unconfirmed_id.empty()) events.push_back(enter_unconfirmed(stay, *last_));
    if (stay.is_open()) events.push_back(leave_of(stay, reason, *last_));
  }
  stays_.clear();
  tracker_.clear();
  last_.reset();
  return events;
}

std::vector<Event> Scene::open_first_sightings() {
  std::vector<Event> events;
  for (auto& [key, stay] : stays_)
    if (last_ && !stay.unconfirmed_id.empty()) events.push_back(enter_unconfirmed(stay, *last_));
  return events;
}

std::vector<Event> Scene::open_visits(Visit::Type type, std::int64_t time_ms) const {
  std::vector<Event> events;
  if (!last_) return events;
  Event now = *last_;
  now.taken_ms = time_ms;
  for (auto [key, stay] : stays_) {
    stay.visit.earlier.clear();
    if (stay.is_open()) events.push_back(type == Visit::Type::kEnter ? event_of(stay, now) : leave_of(stay, "stopped", now));
  }
  return events;
}

// It has no upstream copy: a node that sends the frame again does not bring back the frames before it.
Event Scene::event_of(const Stay& stay, const Event& frame) {
  Event event{.task = frame.task,
              .source = stay.source,
              .taken_ms = frame.taken_ms,
              .picture = stay.picture,
              .orientation = stay.orientation,
              .id = answers::event_id_of(stay.visit),
              .number = frame.number,
              .latency = frame.latency,
              .nodes = frame.nodes,
              .result = std::make_shared<const ModelResult>(stay.result),
              .visit = stay.visit};
  event.line = answers::event_json(event);
  return event;
}

Event Scene::leave_of(Stay& stay, std::string_view reason, const Event& frame) {
  stay.visit.type = Visit::Type::kLeave;
  stay.visit.reason = reason;
  stay.visit.earlier.clear();
  return event_of(stay, frame);
}

}  // namespace tideline::tracking
