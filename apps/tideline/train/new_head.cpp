#include "new_head.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/api/found_config.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/command_folder.h"
#include "core/platform/writable.h"
#include "models/load/config_lookup.h"
#include "models/load/configured.h"
#include "options/hub_models.h"
#include "options/model_options.h"
#include "options/train_options.h"
#include "train_job.h"

namespace tideline::app {
namespace {

// Other commands name such a folder images:FOLDER.
std::string class_folder(std::string word) {
  if (word.starts_with("images:")) word.erase(0, word.find(':') + 1);
  while (word.size() > 1 && word.ends_with('/')) word.pop_back();
  return word;
}

bool lies_within(const std::string& path, const std::string& folder) {
  std::error_code ignored;
  const auto inner = std::filesystem::weakly_canonical(std::filesystem::absolute(path, ignored), ignored);
  const auto outer = std::filesystem::canonical(folder, ignored);
  return !outer.empty() && std::ranges::mismatch(outer, inner).in1 == outer.end();
}

Status check_head_paths(const train::NewHeadRequest& request) {
  const std::string images = request.cluster.empty() ? request.images : "";
  if (!request.cluster.empty() && request.images.starts_with('/'))
    return Error{ErrorCode::kInvalidArgument, "with --cluster, --new-head takes a name within the --train folder of each node"};
  for (const std::string& folder : {images, request.test_images})
    if (!folder.empty() && lies_within(request.out, folder))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("--out is inside '{}', where every folder is a class: choose another", printable(folder, 400))};
  if (!request.test_images.empty() && lies_within(request.test_images, images))
    return Error{ErrorCode::kInvalidArgument,
                 "--test-data is among the training images: name other images, or leave it out to hold some out"};
  return check_writable(request.out, 0);
}

nlohmann::json head_counts_json(const train::NewHead::Class& each) {
  return {{"name", each.name}, {"train", each.train}, {"test", each.test}, {"correct", each.correct}};
}

void print_head_json(const train::NewHead& made, const train::NewHeadFiles& files) {
  nlohmann::json json{{"model", files.model},
                      {"config", files.config},
                      {"results", files.results},
                      {"features", made.features},
                      {"accuracy", made.accuracy ? nlohmann::json(*made.accuracy) : nlohmann::json()},
                      {"baseline", made.baseline},
                      {"warnings", made.warnings},
                      {"classes", nlohmann::json::array()},
                      {"left_out", nlohmann::json::array()}};
  for (const auto& each : made.classes) json["classes"].push_back(head_counts_json(each));
  if (const auto& federation = made.federation) {
    json.update(
        {{"rounds", federation->rounds}, {"update_bytes", federation->update_bytes}, {"trunk_bytes", federation->trunk_bytes}});
    for (const auto& node : federation->nodes)
      json["nodes"]
          .emplace_back(head_counts_json(node.images))
          .update({{"left_out", node.left_out}, {"finished", node.has_finished}});
  }
  for (const LeftOut& file : made.left_out) json["left_out"].push_back({{"file", file.name}, {"why", file.why}});
  fmt::print("{}\n", json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
}

void print_federation(const train::NewHead::Federation& federation) {
  fmt::print("\n");
  for (const auto& [images, left_out, has_finished] : federation.nodes) {
    std::string text = images.train == 0 ? "took no part" : fmt::format("{} training images", images.train);
    if (images.test > 0) text += fmt::format(", {} of {} held-out images correct", images.correct, images.test);
    if (left_out > 0) text += fmt::format(", {} unreadable", left_out);
    fmt::print("{}: {}{}\n", images.name, text, images.train > 0 && !has_finished ? ", lost before the end" : "");
  }
  fmt::print("{} rounds of federated averaging, with updates of {}\n", federation.rounds, format_bytes(federation.update_bytes));
}

void print_head_table(const Context& context, const train::NewHead& made, const train::NewHeadFiles& files, bool held_out) {
  report::Table table(
      {{"class", "class", report::Table::kLeft}, {"training", "train"}, {"test", "test"}, {"accuracy", "accuracy"}});
  std::size_t tested = 0;
  for (const auto& each : made.classes) {
    const double accuracy = static_cast<double>(each.correct) / static_cast<double>(std::max<std::size_t>(each.test, 1));
    table.add(
        {each.name, each.train, each.test,
         each.test == 0 ? report::Table::Cell("") : report::Table::Cell(fmt::format("{:.1f} %", 100 * accuracy), accuracy)});
    tested += each.test;
  }
  print_table(context, table);
  if (!is_prose(context)) return;
  if (made.federation) print_federation(*made.federation);
  if (made.accuracy) {
    fmt::print("\naccuracy {:.1f} % on {} {} images{}\n", 100 * *made.accuracy, tested, held_out ? "held-out" : "test",
               held_out && made.federation ? "" : fmt::format("; {} has each prediction", files.results));
    fmt::print("always predicting the largest class gives {:.1f} %\n", 100 * made.baseline);
  }
  fmt::print("wrote {} and {}; the new head reads '{}'\n", files.model, files.config, printable(made.features));
  fmt::print("try it: tideline watch {} VIDEO\n", suggested_word(files.model));
}

}  // namespace

void add_new_head_options(CLI::App& command, NewHeadArguments& arguments) {
  auto* const head =
      command
          .add_option(
              "--new-head", arguments.images,
              "Transfer learning: give a trained model instead of a job. Freezes it and trains a new last layer on this "
              "folder, which has a subfolder of images for each class; --out receives model.onnx, model.yaml and test.csv. "
              "With --cluster the folder is on each node, and the images stay there")
          ->type_name("FOLDER");
  for (const char* other : {"--add-exit", "--joint", "--compare", "--report", "--resume"}) head->excludes(other);
  train::NewHeadRequest& request = arguments.request;
  const auto add = [&](const char* name, auto& value, const char* help) {
    CLI::Option* const option = command.add_option(name, value, fmt::format("With --new-head: {}", help));
    arguments.options.emplace_back(name, option);
    return option;
  };
  add("--test-data", request.test_images, "class folders to test on (default: a fifth of each class is held out)")
      ->type_name("FOLDER");
  add("--config", arguments.config, "model.yaml, for its preprocessing (default: NAME.yaml beside the model, or inferred)")
      ->type_name("FILE");
  add("--cut", request.cut, "the block or tensor that the head reads (default: the input of the model's last layer)")
      ->type_name("NAME");
  add("--epochs", request.epochs, "passes over the images (default: 20, more for few images; 300 with --cluster)")
      ->check(CLI::Range(std::size_t{1}, std::size_t{100'000}));
  add("--seed", request.seed, "seed of the held-out images and of training")
      ->check(CLI::Range(std::uint64_t{0}, limits::kTrainSeedMax))
      ->capture_default_str();
  add("--quorum", arguments.quorum, "the share of the training nodes of --cluster that must be ready (default: 0.5)")
      ->check(CLI::Range(0.001, 1.0))
      ->type_name("SHARE");
  add("--threads", request.threads, "threads that run the frozen model")->capture_default_str();
}

Status check_no_new_head(const NewHeadArguments& arguments) {
  for (const auto& [name, option] : arguments.options)
    if (option->count() > 0) return Error{ErrorCode::kInvalidArgument, fmt::format("{} needs --new-head", name)};
  return {};
}

Status run_new_head(const Context& context, const NewHeadArguments& arguments, const TrainArguments& common) {
  std::string model = common.job;
  const std::string& out = common.out;
  if (model.empty() || model.ends_with(".yaml") || model.ends_with(".yml"))
    return Error{ErrorCode::kInvalidArgument,
                 "--new-head takes a trained model, not a job: tideline train MODEL --new-head FOLDER"};
  std::string program;
  if (common.cluster.empty()) {
    if (context.credentials)
      return Error{ErrorCode::kInvalidArgument, "without --cluster, --new-head opens no connection; leave out --trust"};
    if (arguments.quorum) return Error{ErrorCode::kInvalidArgument, "--quorum needs --cluster"};
    TIDELINE_TRY(program, training_program());
  }
  train::NewHeadRequest request = arguments.request;
  request.images = class_folder(*arguments.images);
  request.test_images = class_folder(request.test_images);
  request.out = out;
  request.cluster = common.cluster;
  request.quorum = arguments.quorum.value_or(request.quorum);
  request.access = context.access();
  request.note = [&](const std::string& text) { print_note(context, text); };
  TIDELINE_CHECK_OK(fetch_model(context, model));
  ModelArguments given{.model = model, .config = arguments.config, .threads = request.threads, .needs_labels = false};
  if (given.config.empty()) {
    given.config = find_config(model).file;
    if (!given.config.empty())
      print_note(context, fmt::format("using {}; --config selects another", printable(given.config, 400)));
  }
  request.inputs = {given.model, given.config};
  TIDELINE_CHECK_OK(check_head_paths(request));
  // The head learns on the normalisation that its own model.yaml then states.
  TIDELINE_TRY(const FoundConfig found, FoundConfig::for_pictures(without_results(caller_of(context)), given, ""));
  TIDELINE_TRY(const Configured configured, configure(given));
  if (!configured.section)
    return Error{ErrorCode::kInvalidArgument,
                 "images need an input section with their size, mean and std: give it with --config"};
  if (configured.noise)
    return Error{
        ErrorCode::kUnsupported,
        "--new-head does not train with the `noise` of model.yaml: remove it, then train the new model by a job with `noise`"};
  if (!configured.exits.empty() || !configured.gates.empty() || !configured.variants.empty())
    print_note(context, "the exits, gates and variants of model.yaml belong to the old classes and are not carried over");
  TIDELINE_TRY(Model trained, read_model(model, configured.model_options()));

  std::optional<StepBar> bar(context);
  const train::RunJob run = [&](const train::Job& job, const std::string& folder) {
    bar.reset();  // the job draws its own, and no step follows it
    return train_job(context, program, job, folder, "the head");
  };
  TIDELINE_TRY(const train::NewHead made,
               train::train_new_head(std::move(trained), *configured.section, request, run, bar->control()));
  bar.reset();
  for (const std::string& warning : made.warnings)
    if (!context.quiet) fmt::print(stderr, "tideline: warning: {}\n", warning);
  if (!made.left_out.empty()) print_note(context, left_out_note(made.files, made.left_out));
  if (context.output == Output::kJson)
    print_head_json(made, train::new_head_files(out));
  else
    print_head_table(context, made, train::new_head_files(out), request.test_images.empty());
  return {};
}

}  // namespace tideline::app
