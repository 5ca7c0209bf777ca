#include "train/exits/add_exit.h"

#include <algorithm>
#include <set>
#include <utility>

#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/base/units.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/data/class_folders.h"
#include "models/data/data_set.h"
#include "models/engine/probe.h"
#include "models/model/chain.h"
#include "train/exits/head.h"
#include "train/files/model_job.h"
#include "train/files/result_config.h"
#include "train/files/result_files.h"
#include "train/job/job_data.h"

namespace tideline::train {
namespace {

Error exit_error(std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; }

struct Samples {
  DataSet train, test;
};

Result<Samples> read_samples(const Job& job, const OwnConfig& own) {
  std::vector<std::string> classes = job.classes;
  if (classes.empty() && job.input) {
    std::set<std::string> names;
    for (const std::string& word : {job.train_data, job.test_data}) {
      TIDELINE_TRY(const std::vector<std::string> folders, class_names(word));
      names.insert(folders.begin(), folders.end());
    }
    classes = classes_in_model_order({names.begin(), names.end()}, own.labels);
  }
  const InputSection* const section = job.input ? &*job.input : nullptr;
  TIDELINE_TRY(DataSet train, read_data(job.train_data, section, classes));
  TIDELINE_TRY(DataSet test, read_data(job.test_data, section, classes));
  return Samples{std::move(train), std::move(test)};
}

struct Place {
  std::string block, tensor;
  std::vector<std::int64_t> features;  // of one sample
  std::int64_t classes = 0;
  std::string answer;  // the output of the whole model
  std::string exit;    // a name that the model has not yet
};

Result<Place> find_place(Engine& engine, const std::string& onnx, const AddExitRequest& request, const DataSet& data) {
  TIDELINE_TRY(const Model plain, Model::parse(onnx, request.job.model, ""));
  Place place{.answer = request.job.output};
  std::vector<std::string> others;
  for (const TensorId id : plain.graph().outputs) {
    const std::string& name = plain.graph().tensor(id).spec.name;
    if (place.answer.empty()) place.answer = name;
    if (name != place.answer) others.push_back(name);
  }
  TIDELINE_TRY(Model model, Model::parse(onnx, request.job.model, "", {.outputs = {place.answer}, .exits = others}));
  if (model.has_open_shapes() && model.graph().inputs.size() == 1) {
    const TensorSpec& input = model.graph().tensor(model.graph().inputs.front()).spec;
    std::vector<std::int64_t> shape = input.shape, stored = data.samples.spec.shape;
    for (std::size_t i = 0; i < shape.size(); ++i)
      if (shape[i] < 0) shape[i] = i == 0 || i >= stored.size() ? 1 : stored[i];
    TIDELINE_CHECK_OK(model.fix_shapes({{input.name, shape}}));
  }
  TIDELINE_CHECK_OK(probe_shapes(engine, model));
  TIDELINE_TRY(const Chain chain, make_chain(model.graph(), model.sha256(), {.exits = others}));
  TIDELINE_TRY(const std::size_t cut, find_cut(chain, request.cut, "an exit"));
  place.block = chain.blocks[cut - 1].name;
  const TensorSpec& spec = chain.cuts[cut].tensors.front();
  place.tensor = spec.name;
  if (!spec.shape.empty()) place.features.assign(spec.shape.begin() + 1, spec.shape.end());
  TIDELINE_CHECK_OK(check_features(place.features));
  const std::vector<std::int64_t>& answer = chain.cuts.back().tensors.front().shape;
  place.classes = answer.empty() ? 1 : *std::max_element(answer.begin() + 1, answer.end());
  if (place.classes < 2) return exit_error("the model returns one number for each sample; exits need a classifier");
  const auto is_taken = [&](const std::string& name) {
    return std::any_of(model.graph().tensors.begin(), model.graph().tensors.end(),
                       [&](const GraphTensor& tensor) { return tensor.spec.name == name; });
  };
  for (int k = 1; place.exit.empty() || is_taken(place.exit); ++k) place.exit = fmt::format("exit{}", k);
  return place;
}

EvaluateOptions options_of(const Job& job) { return {.mean = static_cast<float>(job.mean), .std = static_cast<float>(job.std)}; }

// The file with a head that was trained on what the frozen trunk makes of the job's data.
Result<std::string> train_head(Engine& engine, const std::string& onnx, const Place& place, const std::string& head,
                               const AddExitRequest& request, const Samples& data, const std::string& folder,
                               const AddExitControl& control) {
  TIDELINE_TRY(const std::string whole, with_head(onnx, place.tensor, place.features, head, place.exit));
  TIDELINE_TRY(const Model model, Model::parse(whole, request.job.model, ""));
  TIDELINE_TRY(const Model alone, Model::parse(head, "the exit's head", ""));
  std::vector<std::int64_t> shape = alone.graph().tensor(alone.graph().inputs.front()).spec.shape;
  shape.erase(shape.begin());
  Bytes of_sample = sizeof(float);
  for (const std::int64_t dim : shape) of_sample *= static_cast<Bytes>(dim);
  if (of_sample * data.train.size() > kFeaturesBytesMax)
    return exit_error(fmt::format(
        "the features of {} samples at '{}' take {}; at most {} are kept: take a later cut, fewer samples, or train the whole "
        "model too (--joint)",
        data.train.size(), printable(place.block), format_bytes(of_sample * data.train.size()), format_bytes(kFeaturesBytesMax)));
  const std::string tensor = head_input(place.tensor, place.features, place.exit);
  Features train{.shape = shape}, test{.shape = shape};
  TIDELINE_CHECK_OK(append_features(engine, model, tensor, data.train, options_of(request.job), control.evaluate, train));
  TIDELINE_CHECK_OK(append_features(engine, model, tensor, data.test, options_of(request.job), control.evaluate, test));
  TIDELINE_TRY(const std::string trained, train_on_features(request.job, head, train, &test, folder, control.train));
  return with_head(onnx, place.tensor, place.features, trained, place.exit);
}

Result<std::string> train_jointly(const std::string& onnx, const Place& place, const std::string& head,
                                  const AddExitRequest& request, Job job, const std::string& folder,
                                  const AddExitControl& control) {
  TIDELINE_TRY(const std::string whole, with_head(onnx, place.tensor, place.features, head, place.exit));
  job.model = folder + "/whole.onnx";
  job.exits.push_back({.output = place.exit, .weight = *request.joint});
  TIDELINE_CHECK_OK(write_file_atomic(job.model, whole));
  return control.train(job, folder);
}

}  // namespace

Result<AddedExit> add_exit(const AddExitRequest& request, const AddExitControl& control) {
  Job job = request.job;
  if (job.recordings || job.target.is_regression())
    return exit_error("an exit is added to a classifier of images or arrays, not to a regression or a model of recordings");
  if (job.noise) return exit_error("an exit is trained without noise: remove `noise` from the job");
  if (job.test_data.empty())
    return exit_error("model.yaml records the accuracy of an exit: name test data in the job (data: {test: ..})");
  if (has_own_data(job)) return exit_error("the workers of this job have data of their own; adding an exit needs local data");
  if (!request.joint && job.teacher)
    return exit_error(
        "a teacher needs the input images, but a head is trained on features only: remove the teacher, or train the whole model "
        "too (--joint)");
  TIDELINE_TRY(const std::string onnx, read_whole_model(job.model));
  TIDELINE_TRY(const auto engine, make_engine({.threads = 1}));
  TIDELINE_TRY(const Samples data, read_samples(job, request.own));
  job.classes = data.train.classes;
  TIDELINE_TRY(const Place place, find_place(*engine, onnx, request, data.train));
  TIDELINE_TRY(const std::string head, make_head(place.features, place.classes, job.seed));
  TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-exit"));
  auto trained = request.joint ? train_jointly(onnx, place, head, request, job, folder.path(), control)
                               : train_head(*engine, onnx, place, head, request, data, folder.path(), control);
  if (!trained) return std::move(trained).error();

  AddedExit added{
      .model = request.out + "/model.onnx", .config = request.out + "/model.yaml", .exit = place.exit, .block = place.block};
  TIDELINE_TRY(const Model whole, Model::parse(*trained, added.model, ""));
  for (const TensorId id : whole.graph().outputs) {
    const std::string& output = whole.graph().tensor(id).spec.name;
    const auto result = evaluate_output(*engine, job, *trained, output, data.test, control.evaluate);
    const bool is_exit = output == place.exit || output == place.answer;
    if (!result && is_exit) return result.error();
    // Other outputs may be of another kind.
    if (!result || result->confusion.size() != static_cast<std::size_t>(place.classes)) continue;
    if (output == place.answer)
      added.accuracy = result->accuracy();
    else
      added.exits.push_back({output, result->accuracy()});
  }
  added.accuracy_before = added.accuracy;
  if (request.joint) {
    TIDELINE_TRY(const Evaluation before, evaluate_output(*engine, job, onnx, place.answer, data.test, control.evaluate));
    added.accuracy_before = before.accuracy();
  }
  const TrainedClassifier classifier{place.answer, static_cast<std::size_t>(place.classes), added.accuracy, added.exits};
  // Labels would add output steps, and the clients of a model without any expect its scores in the order of the classes.
  const bool has_steps = request.own.settings.output && !request.own.settings.output->steps.empty();
  const std::vector<std::string> unlabelled = has_steps ? std::vector<std::string>() : std::exchange(job.classes, {});
  TIDELINE_TRY(std::string config, classifier_config(job, request.own, whole.graph(), data.test, classifier, control.note));
  if (!unlabelled.empty())
    config += fmt::format("# The classes of the scores: {}\n", printable(fmt::format("{}", fmt::join(unlabelled, ", ")), 4000));
  config.insert(0, fmt::format("# {} branches off after {}. The accuracies were measured on {} samples.\n", added.exit,
                               printable(added.block), data.test.size()));
  TIDELINE_TRY(const ModelConfig served, parse_model_config(config, added.config));
  if (served.output && !served.output->steps.empty() && served.output->steps.front().kind == OutputKind::kSoftmax)
    *trained = with_logarithmic_exit(*trained, place.exit);
  TIDELINE_CHECK_OK(write_result({request.out + "/model", *trained, config, {job.model, request.own.file}}, control.note));
  return added;
}

}  // namespace tideline::train
