#include "train/transfer/new_head.h"

#include <algorithm>
#include <numeric>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "core/report/table.h"
#include "models/data/distil.h"
#include "models/model/model_config.h"
#include "train/exits/head.h"
#include "train/files/result_config.h"
#include "train/files/result_files.h"
#include "train/transfer/federated_head.h"
#include "train/transfer/image_features.h"
#include "train/transfer/trunk.h"

namespace tideline::train {
namespace {

constexpr std::size_t kBatch = 64, kEpochs = 20, kStepsMin = 300;

Error head_error(const std::string& message) { return Error{ErrorCode::kInvalidArgument, message}; }

Status check_counts(const ImageFolder& folder, std::span<const std::int32_t> labels, std::size_t least) {
  std::vector<std::size_t> counts(folder.listed.names.size());
  for (const std::int32_t label : labels) ++counts[static_cast<std::size_t>(label)];
  const auto fewest = std::ranges::min_element(counts);
  if (*fewest >= least) return {};
  const std::string note = left_out_note(folder.listed.files, folder.listed.left_out);
  return head_error(fmt::format("class '{}' has {} usable image{} and needs at least {}: add images or remove its folder{}{}",
                                printable(folder.listed.names[static_cast<std::size_t>(fewest - counts.begin())]), *fewest,
                                *fewest == 1 ? "" : "s", least, note.empty() ? "" : "; ", note));
}

Result<Job> head_job(const NewHeadRequest& request, std::size_t samples) {
  const std::size_t per_epoch = (samples + kBatch - 1) / kBatch;
  const std::size_t steps = request.epochs > 0 ? request.epochs * per_epoch : std::max(kEpochs * per_epoch, kStepsMin);
  return parse_job(fmt::format("version: 1\nmodel: head.onnx\ndata: {{train: 'npy:features'}}\nworkers: 1\n"
                               "strategy: {{name: single, batch: {}}}\nrounds: {}\nseed: {}\n"
                               "optimiser: {{name: adam, rate: 0.01, weight_decay: 1, schedule: cosine}}\n",
                               kBatch, std::min(steps, limits::kTrainRoundsMax), request.seed),
                   "the head's job");
}

struct FittedHead {
  std::string onnx;
  Standardiser standardiser;
  std::vector<std::string> classes;
  Summary summary = {};
  ImageFeatures test = {};  // the images on this machine that are still to be tested
};

// Counts the results in the head's summary, and returns them as CSV.
Result<std::string> test_head(Engine& engine, FittedHead& head, const Control& control) {
  std::string csv = "file,class,prediction,probability\n";
  ImageFeatures& test = head.test;
  if (test.files.empty()) return csv;
  head.standardiser.apply(test.features);
  const Features& features = test.features;
  DataSet data;
  data.samples.spec = {"", DType::kFloat32, {std::ssize(features.labels), features.shape.front()}};
  data.samples.data = Buffer::copy_of(std::as_bytes(std::span(features.numbers)));
  data.labels = features.labels;
  std::vector<std::uint32_t> rows(data.size());
  std::iota(rows.begin(), rows.end(), 0U);
  TIDELINE_TRY(const Model model, Model::parse(head.onnx, "the head", ""));
  TIDELINE_TRY(const std::vector<float> logits, answers(engine, model, data, rows, {}, {.cancel = control.cancel}));
  const std::vector<float> probabilities = softmax_rows(logits, head.classes.size(), 1);
  for (const std::size_t row : rows) {
    const auto scores = std::span(probabilities).subspan(row * head.classes.size(), head.classes.size());
    const auto best = std::ranges::max_element(scores);
    head.summary.count(data.labels[row], scores);
    csv += fmt::format("{},{},{},{:.4f}\n", report::csv_field(test.files[row]),
                       report::csv_field(head.classes[static_cast<std::size_t>(data.labels[row])]),
                       report::csv_field(head.classes[static_cast<std::size_t>(best - scores.begin())]), *best);
  }
  return csv;
}

void judge_head(const FittedHead& head, NewHead& made) {
  for (std::size_t k = 0; k < head.classes.size(); ++k) {
    const Summary::Class& each = head.summary.classes[k];
    made.classes.push_back({head.classes[k], each.train, each.test, each.correct});
    if (each.train == 0) made.warnings.push_back(fmt::format("class '{}' had no training images", printable(head.classes[k])));
  }
  const std::uint64_t tested = head.summary.total().test;
  if (tested == 0) {
    made.warnings.emplace_back("no image could be held out, so the accuracy is unknown: give --test-data");
    return;
  }
  const std::uint64_t largest = std::ranges::max(head.summary.classes, {}, &Summary::Class::test).test;
  made.accuracy = head.summary.accuracy();
  made.baseline = static_cast<double>(largest) / static_cast<double>(tested);
  if (head.summary.predicts_one_class())
    made.warnings.push_back(fmt::format("the new head predicts one class for all {} images", tested));
  else if (largest < tested && head.summary.total().correct <= largest)
    made.warnings.emplace_back(
        "the new head is no better than always predicting the largest class: try more images, or another model");
}

// Fits a head on this machine or on the nodes, and records in `made` what was left out.
struct HeadFitting {
  Engine& engine;
  const Trunk& trunk;
  const Model& model;  // of the trunk
  const InputSection& section;
  const NewHeadRequest& request;
  const Control& control;
  NewHead& made;

  Result<ImageFeatures> read(ImageFolder& folder) const {
    TIDELINE_TRY(ImageFeatures images,
                 read_features(engine, model, static_cast<std::size_t>(trunk.features), section, folder, control));
    if (images.files.empty()) return head_error(fmt::format("'{}' has no image that can be read", printable(folder.path)));
    made.files += folder.listed.files;
    for (const LeftOut& file : folder.listed.left_out)
      made.left_out.push_back({folder.path + "/" + file.name, file.why, file.is_picture});
    return images;
  }

  Result<FittedHead> here(const RunJob& run) const {
    const bool holds_out = request.test_images.empty();
    const std::size_t least = holds_out ? 2 : 1;
    TIDELINE_TRY(ImageFolder images, list_images(request.images, nullptr));
    const std::vector<std::string>& classes = images.listed.names;
    TIDELINE_CHECK_OK(check_head_classes(classes, images.path));
    std::vector<std::int32_t> labels;
    for (const ClassPicture& picture : images.listed.pictures) labels.push_back(picture.folder);
    TIDELINE_CHECK_OK(check_counts(images, labels, least));
    TIDELINE_TRY(ImageFolder test_images, holds_out ? ImageFolder() : list_images(request.test_images, &classes));

    TIDELINE_TRY(ImageFeatures train, read(images));
    TIDELINE_CHECK_OK(check_counts(images, train.features.labels, least));
    FittedHead head{.classes = classes};
    TIDELINE_TRY(head.test, holds_out ? hold_out(train, classes.size(), request.seed) : read(test_images));
    head.summary.classes.resize(classes.size());
    for (const std::int32_t label : train.features.labels) ++head.summary.classes[static_cast<std::size_t>(label)].train;
    head.standardiser = Standardiser::of(train.features);
    head.standardiser.apply(train.features);
    TIDELINE_TRY(const Job job, head_job(request, train.files.size()));
    TIDELINE_TRY(const std::string untrained, make_head({trunk.features}, std::ssize(classes), request.seed));
    TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-head"));
    TIDELINE_TRY(head.onnx, train_on_features(job, untrained, train.features, nullptr, folder.path(), run));
    return head;
  }

  Result<FittedHead> on_nodes() const {
    ImageFolder folder;
    ImageFeatures test;
    if (!request.test_images.empty()) {
      TIDELINE_TRY(folder, list_images(request.test_images, nullptr));
      TIDELINE_TRY(test, read(folder));
    }
    TIDELINE_TRY(FederatedHead head, train_federated_head(trunk, section, folder.listed.names, request, control));
    TIDELINE_TRY(const std::vector<std::int32_t> numbers, number_classes(folder.listed.names, head.classes, "the classes"));
    for (std::int32_t& label : test.features.labels) label = numbers[static_cast<std::size_t>(label)];
    made.federation = std::move(head.federation);
    return FittedHead{std::move(head.onnx), std::move(head.standardiser), std::move(head.classes), std::move(head.summary),
                      std::move(test)};
  }
};

}  // namespace

Status check_head_classes(const std::vector<std::string>& classes, const std::string& folder) {
  if (classes.size() < 2)
    return head_error(fmt::format("'{}' has one class folder; a classifier needs at least two", printable(folder)));
  const std::string labels = nlohmann::json(classes).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  const auto config = parse_model_config("output: {steps: [argmax], labels: " + labels + "}", "model.yaml");
  if (!config) return with_context(config.error(), "the names of the class folders cannot be labels");
  if (config->output->labels != classes) return head_error("the names of the class folders must be UTF-8 text");
  return {};
}

NewHeadFiles new_head_files(const std::string& out) { return {out + "/model.onnx", out + "/model.yaml", out + "/test.csv"}; }

Result<NewHead> train_new_head(Model model, const InputSection& section, const NewHeadRequest& request, const RunJob& run,
                               const Control& control) {
  if (model.graph().inputs.size() != 1)
    return head_error(fmt::format("the model has {} inputs; a new head needs one, an image", model.graph().inputs.size()));
  if (section.follow) return head_error("a new head needs images of one size: set `size: [WIDTH, HEIGHT]` in model.yaml");
  TIDELINE_TRY(const auto engine, make_engine({.threads = request.threads}));
  TIDELINE_TRY(const Trunk trunk, cut_trunk(*engine, model, request.cut, control));
  TIDELINE_TRY(model, Model::parse(trunk.onnx, "the trunk", ""));
  NewHead made{.features = trunk.source};
  const HeadFitting fitting{*engine, trunk, model, section, request, control, made};
  TIDELINE_TRY(FittedHead head, request.cluster.empty() ? fitting.here(run) : fitting.on_nodes());
  TIDELINE_TRY(const std::string results, test_head(*engine, head, control));
  judge_head(head, made);

  TIDELINE_TRY(const std::string whole, join_head(trunk, head.standardiser.mean, head.standardiser.scale(), head.onnx));
  TIDELINE_TRY(model, Model::parse(whole, "the new model", ""));
  Job served;
  served.input = section;
  served.classes = head.classes;
  TIDELINE_TRY(
      const std::string config,
      classifier_config(served, {}, model.graph(), {}, {.width = head.classes.size(), .accuracy = made.accuracy}, request.note));
  TIDELINE_CHECK_OK(write_result({request.out + "/model", whole, config, request.inputs}, request.note));
  TIDELINE_CHECK_OK(write_file_atomic(new_head_files(request.out).results, results));
  return made;
}

}  // namespace tideline::train
