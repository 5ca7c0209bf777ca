// The library as an entry point of the feature matrix. It uses the installed headers only.
//
//   matrix_driver [--min-accuracy A] [--set NAME=VALUE]... MODEL CONFIG CLUSTER TILES IMAGE...
//
// Prints one JSON line for each image: of a model that ends with `topk` the keys of an event, of a detector its labels. Notes
// and the log go to standard error.
#include <cstdint>
#include <cstring>
#include <iostream>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include <tideline/tideline.h>
#include <nlohmann/json.hpp>

namespace tideline {
namespace {

constexpr std::size_t kFirstImageArgument = 5;

template <typename T>
std::vector<T> elements_of(const Tensor& tensor) {
  std::vector<T> elements(tensor.data.span().size() / sizeof(T));
  std::memcpy(elements.data(), tensor.data.span().data(), elements.size() * sizeof(T));
  return elements;
}

nlohmann::json event_of(const Deployment& deployment, std::uint64_t number, const Deployment::Answer& answer) {
  std::set<std::string> nodes;
  for (const Deployment::Placed& part : deployment.placed()) nodes.insert(part.node);
  nlohmann::json event{{"number", number}, {"nodes", nodes}};
  if (!answer.variant.empty()) event["variant"] = answer.variant;
  if (!answer.exit.empty()) event["exit"] = answer.exit;
  if (!answer.left_by.empty() && answer.left_by != answer.exit) event["gate"] = answer.left_by;
  if (answer.is_repeated) event["repeated"] = true;
  if (const std::vector<Detection>* const boxes = boxes_of(answer.result.value())) {
    for (const Detection& box : *boxes)
      event["labels"].push_back(box.prediction.name() + (box.second && box.second->result
                                                             ? ": " + classes_of(box.second->result.value())->at(0).name()
                                                             : ""));
    return event;
  }
  const std::vector<float> scores = elements_of<float>(answer.outputs.at(0));
  const std::vector<std::int64_t> classes = elements_of<std::int64_t>(answer.outputs.at(1));
  for (std::size_t i = 0; i < scores.size(); ++i)
    event["answer"]["classes"].push_back({{"class", classes.at(i)}, {"score", scores[i]}});
  return event;
}

Status run_images(const std::vector<std::string>& arguments, std::optional<double> min_accuracy,
                  const decltype(DeploymentOptions::settings)& settings) {
  set_log_handler([](LogLevel, std::string_view line) { std::cerr << "log: " << line << '\n'; });
  const DeploymentOptions options{.model = arguments[1],
                                  .config = arguments[2],
                                  .sample = arguments[kFirstImageArgument],
                                  .cluster = arguments[3],
                                  .tiles = arguments[4],
                                  .min_accuracy = min_accuracy,
                                  .settings = settings};
  TIDELINE_TRY(const Deployment deployment, Deployment::open(options, {}));
  for (const std::string& note : deployment.notes()) std::cerr << "note: " << note << '\n';
  const auto read = [&](std::uint64_t number) { return deployment.read(arguments[kFirstImageArgument + number]); };
  const auto print = [&](std::uint64_t number, const Deployment::Answer& answer) {
    std::cout << event_of(deployment, number, answer).dump() << '\n';
    return Status();
  };
  TIDELINE_TRY([[maybe_unused]] const Deployment::StreamResult result,
               deployment.stream({.in_flight = 1, .frames = arguments.size() - kFirstImageArgument}, read, print, {}));
  return {};
}

}  // namespace
}  // namespace tideline

int main(int argc, char** argv) try {
  std::vector<std::string> arguments(argv, argv + argc);
  std::optional<double> min_accuracy;
  if (arguments.size() > 2 && arguments[1] == "--min-accuracy") {
    min_accuracy = std::stod(arguments[2]);
    arguments.erase(arguments.begin() + 1, arguments.begin() + 3);
  }
  decltype(tideline::DeploymentOptions::settings) settings;
  for (; arguments.size() > 2 && arguments[1] == "--set"; arguments.erase(arguments.begin() + 1, arguments.begin() + 3))
    settings.emplace_back(arguments[2].substr(0, arguments[2].find('=')), arguments[2].substr(arguments[2].find('=') + 1));
  if (arguments.size() <= tideline::kFirstImageArgument) {
    std::cerr << "usage: matrix_driver [--min-accuracy A] [--set NAME=VALUE]... MODEL CONFIG CLUSTER TILES IMAGE...\n";
    return 2;
  }
  const tideline::Status status = tideline::run_images(arguments, min_accuracy, settings);
  if (!status) std::cerr << status.error().message << '\n';
  return status ? 0 : 3;
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
