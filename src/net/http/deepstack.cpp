#include "net/http/deepstack.h"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <map>
#include <optional>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/error_kinds.h"
#include "core/base/refusals.h"
#include "core/base/text.h"
#include "net/http/form.h"
#include "net/results/result_json.h"

namespace tideline::http {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::string_view kVision = "/v1/vision/";
constexpr std::string_view kCustom = "/v1/vision/custom/";
constexpr double kConfidenceDefault = 0.4;
// Frigate's plugin has an array of this many rows, and fails on a longer reply.
constexpr std::size_t kFrigatePredictionsMax = 20;

Response reply(int status, const Json& json) {
  return {.status = status, .body = json.dump(-1, ' ', false, Json::error_handler_t::replace)};
}

Response refuse(int status, std::string_view why) { return reply(status, {{"success", false}, {"error", why}, {"duration", 0}}); }

Response refuse(const Error& error) { return refuse(http_status_of(error), error.message); }

// The surest first: some recorders read no further than the first that is not sure enough.
Json predictions_of(const std::vector<Detection>& boxes, double least, std::size_t most) {
  std::vector<std::pair<double, Json>> found;
  for (const Detection& box : boxes) {
    const double score = box.prediction.score.value_or(std::nan(""));
    if (!std::isfinite(score + box.x1 + box.y1 + box.x2 + box.y2) || score < least) continue;
    found.emplace_back(score, Json{{"confidence", score},
                                   {"label", box.prediction.name()},
                                   {"y_min", std::lround(box.y1)},
                                   {"x_min", std::lround(box.x1)},
                                   {"y_max", std::lround(box.y2)},
                                   {"x_max", std::lround(box.x2)}});
  }
  std::stable_sort(found.begin(), found.end(), [](const auto& a, const auto& b) { return a.first > b.first; });
  found.resize(std::min(found.size(), most));
  Json predictions = Json::array();
  for (auto& [score, prediction] : found) predictions.push_back(std::move(prediction));
  return predictions;
}

struct Question {
  std::string picture;
  double least = kConfidenceDefault;
  std::size_t predictions_max = SIZE_MAX;
};

template <class Number>
bool read_number(std::string_view text, Number& number) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  return error == std::errc() && end == text.data() + text.size();
}

// Frigate does not name itself. It sends exactly this; DeepStack's SDK always adds min_confidence.
bool is_from_frigate(const Request& request, const std::vector<FormPart>& parts) {
  return request.header("user-agent").starts_with("python-requests/") && parts.size() == 2 && parts[0].name == "api_key" &&
         parts[1].file == "image";
}

bool has_picture(const Request& request) {
  const auto parts = parse_form(request.header("content-type"), request.body);
  return parts && find_part(*parts, "image") != nullptr;
}

Result<Question> question_of(const Request& request) {
  TIDELINE_TRY(const std::vector<FormPart> parts, parse_form(request.header("content-type"), request.body));
  const FormPart* const image = find_part(parts, "image");
  if (image == nullptr || image->content.empty())
    return Error{ErrorCode::kInvalidArgument, "the form has no image: send the file in the field 'image'"};
  Question question{.picture = std::string(image->content)};
  if (const FormPart* const field = find_part(parts, "min_confidence"); field != nullptr && !field->content.empty()) {
    // Recorders format the number in the user's locale.
    std::string text(field->content);
    std::replace(text.begin(), text.end(), ',', '.');
    if (!read_number(text, question.least) || !(question.least >= 0 && question.least <= 1))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("min_confidence must be a number from 0 to 1, not '{}'", printable(field->content, 40))};
  }
  if (is_from_frigate(request, parts)) question.predictions_max = kFrigatePredictionsMax;
  if (const auto limit = query_value(request.query, "max_predictions"))
    if (!read_number(*limit, question.predictions_max) || question.predictions_max == 0)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("max_predictions must be an integer of at least 1, not '{}'", printable(*limit, 40))};
  return question;
}

Response reply_with_origin(const ResultOrigin& origin, Json body) {
  add_origin(origin, body);
  return reply(200, body);
}

Response answer(const VisionTask& task, const Request& request) {
  const auto start = std::chrono::steady_clock::now();
  auto question = question_of(request);
  if (!question) return refuse(question.error());
  const auto seen = task.ask(std::move(question->picture));
  // The task exists, so whatever is missing is no fault of the client.
  if (!seen && seen.error().code == ErrorCode::kNotFound) return refuse(with_reason(seen.error(), ErrorReason::kLostOnNode));
  if (!seen) return refuse(seen.error());
  const double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count();
  const double duration = std::round(seconds * 1e4) / 1e4;
  if (const auto* boxes = boxes_of(seen->result))
    return reply_with_origin(seen->origin, {{"success", true},
                                            {"predictions", predictions_of(*boxes, question->least, question->predictions_max)},
                                            {"duration", duration}});
  const auto* classes = classes_of(seen->result);
  if (classes == nullptr || classes->empty())
    return refuse(500, fmt::format("task '{}' returned neither boxes nor classes", task.name));
  return reply_with_origin(seen->origin, {{"success", true},
                                          {"label", classes->front().name()},
                                          {"confidence", classes->front().score.value_or(std::nan(""))},
                                          {"duration", duration}});
}

}  // namespace

std::shared_ptr<const VisionTask> DeepStack::add(VisionTask task) {
  auto added = std::make_shared<const VisionTask>(std::move(task));
  const std::lock_guard lock(mutex_);
  std::erase_if(tasks_, [](const auto& one) { return one.expired(); });
  tasks_.push_back(added);
  return added;
}

void DeepStack::set_placeholders(std::vector<VisionTask> placeholders) {
  const std::lock_guard lock(mutex_);
  placeholders_.clear();
  for (VisionTask& task : placeholders) placeholders_.push_back(std::make_shared<const VisionTask>(std::move(task)));
}

std::vector<std::shared_ptr<const VisionTask>> DeepStack::tasks() const {
  const std::lock_guard lock(mutex_);
  std::vector<std::shared_ptr<const VisionTask>> all = placeholders_;
  std::map<std::string_view, std::size_t> positions;
  for (std::size_t i = 0; i < placeholders_.size(); ++i) positions.emplace(placeholders_[i]->name, i);
  for (const auto& one : tasks_) {
    auto task = one.lock();
    if (!task) continue;
    const std::size_t at = positions.emplace(task->name, all.size()).first->second;
    if (at == all.size())
      all.push_back(std::move(task));
    else if (at < placeholders_.size() && all[at] == placeholders_[at] && all[at]->is_classifier == task->is_classifier)
      all[at] = std::move(task);
  }
  return all;
}

Response DeepStack::error_reply(int status, std::string_view message) { return refuse(status, std::string(message)); }

Response DeepStack::handle(const Request& request) const {
  // Any web page can make a browser post a form to this address.
  if (request.is_cross_origin()) return refuse(403, "cross-origin requests are refused");
  std::string_view path = request.path;
  if (path.ends_with('/')) path.remove_suffix(1);
  const auto all = tasks();
  const bool has_list_task = std::any_of(all.begin(), all.end(), [](const auto& task) { return task->name == "list"; });
  if (path == "/v1/vision/custom/list" && !(has_list_task && has_picture(request))) {
    Json names = Json::array();
    for (const auto& task : all) names.push_back(task->name);
    return reply(200, {{"success", true}, {"models", std::move(names)}, {"duration", 0}});
  }
  const bool is_scene = path == "/v1/vision/scene";
  const bool is_custom = path.starts_with(kCustom);
  if (!is_scene && !is_custom && path != "/v1/vision/detection")
    return refuse(request.path.starts_with(kVision) ? 403 : 404,
                  "unknown route; the routes are /v1/vision/detection, /v1/vision/scene, /v1/vision/custom/TASK and "
                  "/v1/vision/custom/list");
  if (request.method != "POST") {
    Response response = refuse(405, "send the image with POST, as a form with the file 'image'");
    response.headers.emplace_back("Allow", "POST");
    return response;
  }
  const auto found = std::find_if(all.begin(), all.end(), [&](const auto& task) {
    return is_custom ? task->name == path.substr(kCustom.size()) : task->is_classifier == is_scene;
  });
  if (found != all.end()) return answer(**found, request);
  if (is_custom)
    return refuse(404, fmt::format("no task here is named '{}'; /v1/vision/custom/list has the names",
                                   printable(path.substr(kCustom.size()))));
  return refuse(403, is_scene ? "no task here has an image classification model" : "no task here has an object detection model");
}

}  // namespace tideline::http
