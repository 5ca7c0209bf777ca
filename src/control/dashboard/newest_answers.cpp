#include "control/dashboard/newest_answers.h"

#include <algorithm>
#include <cmath>
#include <random>
#include <utility>

#include "net/results/result_json.h"

namespace tideline::page {
namespace {

using Json = nlohmann::json;

// How long a task keeps its place while others want it.
constexpr std::chrono::seconds kTurn{15};
// Of an answer that is arrays: what a person may read.
constexpr std::size_t kValuesShown = 16;

// The best boxes and how many more there are, or the first values of arrays.
Json shortened_json(ModelResult result) {
  std::size_t more = 0;
  if (const auto* all = boxes_of(result); all != nullptr && all->size() > kBoxesShown) {
    std::vector<Detection>& boxes = std::get<Detections>(result).frames[0].boxes;
    const auto score = [](const Detection& box) {
      const double value = box.prediction.score.value_or(0);
      return std::isfinite(value) ? value : 0;
    };
    std::stable_sort(boxes.begin(), boxes.end(), [&](const Detection& a, const Detection& b) { return score(a) > score(b); });
    more = boxes.size() - kBoxesShown;
    boxes.resize(kBoxesShown);
  }
  const auto shorten = [](auto* values) {
    if (values != nullptr && values->size() > kValuesShown) values->resize(kValuesShown);
  };
  if (auto* outputs = std::get_if<OutputArrays>(&result))
    for (OutputArrays::Array& array : outputs->arrays) {
      shorten(std::get_if<std::vector<float>>(&array.values));
      shorten(std::get_if<std::vector<std::int64_t>>(&array.values));
      shorten(array.strings ? &*array.strings : nullptr);
    }
  Json json = result_json(result);
  if (more > 0) json["more"] = more;
  return json;
}

// What a browser shows, whatever the file says it is.
bool is_shown(const std::string& picture) { return picture.starts_with("\xff\xd8") || picture.starts_with("\x89PNG"); }

}  // namespace

std::uint64_t NewestAnswers::first_number() {
  // JavaScript's integers have 53 bits.
  std::random_device random;
  return std::uniform_int_distribution<std::uint64_t>(0, std::uint64_t{1} << 52)(random);
}

void NewestAnswers::set_open(bool is_open) {
  if (is_open_.exchange(is_open) == is_open || is_open) return;
  const std::lock_guard lock(mutex_);
  places_.clear();
}

NewestAnswers::Place* NewestAnswers::place_of(const std::string& task, const std::string& source) {
  const auto found = std::find_if(places_.begin(), places_.end(),
                                  [&](const Place& place) { return place.task == task && place.source == source; });
  return found == places_.end() ? nullptr : &*found;
}

bool NewestAnswers::wants(const std::string& task, const std::string& source) {
  if (!is_open_) return false;
  const SteadyTime now = std::chrono::steady_clock::now();
  const std::lock_guard lock(mutex_);
  if (now < next_) return false;
  Place* place = place_of(task, source);
  if (place == nullptr) {
    if (places_.size() < kAnswersShown) {
      place = &places_.emplace_back();
    } else {
      place =
          &*std::min_element(places_.begin(), places_.end(), [](const Place& a, const Place& b) { return a.since < b.since; });
      if (now - place->since < kTurn) return false;
    }
    *place = {.task = task, .source = source, .since = now};
  } else if (now - place->newest < std::max(kPeriod, kBetweenAnswers * static_cast<int>(places_.size()))) {
    return false;
  }
  place->newest = now;
  next_ = now + kBetweenAnswers;
  return true;
}

void NewestAnswers::see(answers::Event event) {
  if (!event.result) return;
  Json answer{{"task", event.task},        {"source", event.source},
              {"time_ms", event.taken_ms}, {"latency_ms", event.latency.value_or(Millis(0)).count()},
              {"nodes", event.nodes},      {"answer", shortened_json(*event.result)}};
  if (!event.sensor.empty()) answer["sensor"] = event.sensor;
  if (!event.picture || event.picture->size() > kPictureBytesMax || !is_shown(*event.picture)) event.picture = nullptr;
  // Browsers turn pictures as their files say; a model may not have.
  if (event.picture) answer["turned"] = event.orientation > 1;
  const std::lock_guard lock(mutex_);
  Place* const place = place_of(event.task, event.source);
  if (place == nullptr) return;
  const std::uint64_t number = ++count_;
  if (event.picture) answer["picture"] = number;
  place->next = {number, std::move(answer), std::move(event.picture)};
}

Json NewestAnswers::show() {
  Json all = Json::object();
  const std::lock_guard lock(mutex_);
  for (std::size_t i = 0; i < places_.size(); ++i) {
    if (places_[i].next.number > 0) places_[i].shown = std::exchange(places_[i].next, {});
    if (places_[i].shown.number > 0) all[std::to_string(i)] = places_[i].shown.json;
  }
  return all;
}

std::shared_ptr<const std::string> NewestAnswers::picture(std::uint64_t number) const {
  const std::lock_guard lock(mutex_);
  for (const Place& place : places_)
    if (place.shown.number == number) return place.shown.picture;
  return nullptr;
}

}  // namespace tideline::page
