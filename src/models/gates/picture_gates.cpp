#include "models/gates/picture_gates.h"

#include <chrono>
#include <utility>

#include "models/gates/checked_share.h"
#include "models/gates/motion.h"

namespace tideline {

void SharedResult::set(Value value) {
  const MutexLock lock(mutex_);
  if (std::exchange(is_pending_, false)) value_ = std::move(value);
  changed_.notify_all();
}

void SharedResult::fail() {
  const MutexLock lock(mutex_);
  is_pending_ = false;
  changed_.notify_all();
}

void SharedResult::drop() {
  const MutexLock lock(mutex_);
  if (std::exchange(is_pending_, false)) was_dropped_ = true;
  changed_.notify_all();
}

bool SharedResult::was_dropped() const {
  const MutexLock lock(mutex_);
  return was_dropped_;
}

bool SharedResult::has_failed() const {
  const MutexLock lock(mutex_);
  return !is_pending_ && !value_;
}

const SharedResult::Value* SharedResult::get() const {
  const MutexLock lock(mutex_);
  return value_ ? &*value_ : nullptr;
}

const SharedResult::Value* SharedResult::wait(const CancelToken& cancel) {
  constexpr std::chrono::milliseconds kCancelPoll{20};
  MutexLock lock(mutex_);
  while (is_pending_ && !cancel.cancelled()) changed_.wait_until(lock, std::chrono::steady_clock::now() + kCancelPoll);
  return value_ ? &*value_ : nullptr;
}

PictureGates::PictureGates(std::vector<Rule> rules) : rules_(std::move(rules)), hits_(rules_.size()) {
  for (const Rule& rule : rules_)
    if (const auto* cache = std::get_if<Cache>(&rule)) {
      cache_.emplace(cache->size, cache->distance, cache->eviction, cache->max_age);
      is_classification_ = cache->is_classification;
    } else if (const auto* motion = std::get_if<Motion>(&rule)) {
      motion_ = *motion;
    }
}

bool PictureGates::SentFrame::may_repeat(SteadyTime now, Nanos max_age) const {
  const SharedResult::Value* const value = result->get();
  return !result->has_failed() && now - time + (value != nullptr ? value->age : Nanos(0)) < max_age;
}

bool PictureGates::has_moved(const Motion& rule, const PictureLook& look) const {
  return last_->look.geometry != look.geometry || (rule.least && difference(look, last_->look) >= *rule.least) ||
         (rule.cells > 0 && has_changed_region(look, last_->look, rule.cells, rule.threshold));
}

bool PictureGates::ends_motion(const PictureLook& look) const {
  // No model has seen a frame whose boxes were followed.
  if (const SharedResult::Value* const value = last_->result->get(); value != nullptr && value->is_followed) return true;
  // A copy of that frame would only get the same result again.
  return last_->has_moved && (look.grey != last_->look.grey || look.chroma != last_->look.chroma);
}

std::uint64_t PictureGates::scope_of(const PictureLook& look) const {
  return is_classification_ ? look.proportions : look.geometry;
}

const PictureGates::SentFrame* PictureGates::find_cached(const Cache& rule, const PictureLook& look, SteadyTime now) {
  const auto hit = cache_->find(look.hash, scope_of(look), now);
  if (!hit) return nullptr;
  const SentFrame& frame = **hit->answer;
  if (!frame.may_repeat(now, rule.max_age)) return nullptr;
  // The hash sees neither small objects nor any difference between pictures without structure.
  const bool is_hash_enough = rule.is_classification && look.has_structure && frame.look.has_structure;
  return is_hash_enough || !has_changed_region(look, frame.look, kMotionCellsDefault, kMotionThresholdDefault) ? &frame : nullptr;
}

PictureGates::Decision PictureGates::decide(const PictureLook& look, SteadyTime now, const Evaluate& evaluate) {
  Decision decision;
  const bool is_moving = motion_ && last_ && has_moved(*motion_, look);
  const bool is_still = motion_ && last_ && !is_moving;
  const bool must_run = is_still && ends_motion(look);
  for (std::size_t i = 0; i < rules_.size() && !decision.gate; ++i) {
    const SentFrame* earlier = nullptr;
    double check = 0;
    if (const auto* motion = std::get_if<Motion>(&rules_[i])) {
      if (is_still && !must_run && last_->may_repeat(now, motion->max_age)) earlier = last_.get();
    } else if (const auto* cache = std::get_if<Cache>(&rules_[i])) {
      if (!must_run) earlier = find_cached(*cache, look, now);
      check = cache->check;
    } else {
      decision.known = evaluate(i);
      check = std::get<External>(rules_[i]).check;
    }
    if (earlier != nullptr) {
      decision.known = earlier->result;
      decision.since_sent = now - earlier->time;
    }
    if (!decision.known) continue;
    decision.gate = i;
    decision.is_checked = is_checked(++hits_[i], check);
  }
  if (decision.is_hit()) return decision;
  decision.own = std::make_shared<SharedResult>();
  last_ = std::make_shared<const SentFrame>(SentFrame{look, now, decision.own, is_moving});
  if (cache_) cache_->put(look.hash, scope_of(look), now, last_);
  return decision;
}

}  // namespace tideline
