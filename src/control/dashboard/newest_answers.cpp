#include "control/dashboard/newest_answers.h"

#include <algorithm>
#include <utility>

namespace tideline::page {
namespace {

using Json = nlohmann::json;

// How long a task keeps its place while others want it.
constexpr std::chrono::seconds kTurn{15};
// Of an answer that is arrays: what a person may read.
constexpr std::size_t kValuesShown = 16;

// The surest ones, and how many more there are.
void shorten(Json& answer) {
  if (auto boxes = answer.find("boxes"); boxes != answer.end() && boxes->size() > kBoxesShown) {
    const auto score = [](const Json& box) {
      return box.value("score", Json(0.0)).is_number() ? box["score"].get<double>() : 0.0;
    };
    std::stable_sort(boxes->begin(), boxes->end(), [&](const Json& a, const Json& b) { return score(a) > score(b); });
    answer["more"] = boxes->size() - kBoxesShown;
    boxes->erase(boxes->begin() + static_cast<std::ptrdiff_t>(kBoxesShown), boxes->end());
  }
  if (const auto outputs = answer.find("outputs"); outputs != answer.end())
    for (Json& output : *outputs)
      if (auto values = output.find("values"); values != output.end() && values->size() > kValuesShown)
        values->erase(values->begin() + static_cast<std::ptrdiff_t>(kValuesShown), values->end());
}

// What a browser shows, whatever the file says it is.
bool is_shown(const std::string& picture) { return picture.starts_with("\xff\xd8") || picture.starts_with("\x89PNG"); }

}  // namespace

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
  Json line = Json::parse(event.line, nullptr, false);
  if (!line.is_object() || !line.contains("answer")) return;
  Json answer{{"task", event.task},
              {"source", event.source},
              {"time_ms", event.taken_ms},
              {"latency_ms", line["latency_ms"]},
              {"nodes", std::move(line["nodes"])},
              {"answer", std::move(line["answer"])}};
  shorten(answer["answer"]);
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
