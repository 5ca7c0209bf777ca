#include "train/transfer/new_head.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "core/report/table.h"
#include "models/data/distil.h"
#include "models/data/listed_pictures.h"
#include "models/load/measured_weights.h"
#include "models/model/model_config.h"
#include "train/exits/head.h"
#include "train/strategy/draw.h"
#include "train/transfer/trunk.h"

namespace tideline::train {
namespace {

// Of prepared images in memory at once.
constexpr Bytes kPartBytes = Bytes{128} << 20;
constexpr std::size_t kHeldOutOneIn = 5;
constexpr std::size_t kBatch = 64, kEpochs = 20, kStepsMin = 300;
constexpr std::size_t kTopClasses = 5;

Error head_error(const std::string& message) { return Error{ErrorCode::kInvalidArgument, "[train] " + message}; }

struct ImageFolder {
  std::string path;
  ClassFolders listed;  // ClassPicture::folder is the number of the class
};

// `classes`: null where the folder defines them.
Result<ImageFolder> list_images(const std::string& path, const std::vector<std::string>* classes) {
  TIDELINE_TRY(ClassFolders listed, list_class_folders(path));
  if (classes == nullptr) return ImageFolder{path, std::move(listed)};
  TIDELINE_TRY(const std::vector<std::int32_t> numbers, number_classes(listed.names, *classes, "the training classes"));
  for (ClassPicture& picture : listed.pictures) picture.folder = numbers[static_cast<std::size_t>(picture.folder)];
  return ImageFolder{path, std::move(listed)};
}

struct ImageFeatures {
  Features features;
  std::vector<std::string> files = {};  // of each sample
};

// Runs the images of folders through the trunk, and counts them for one progress bar.
class FeatureReader {
 public:
  FeatureReader(Engine& engine, const Model& model, const Trunk& trunk, const InputSection& section, std::size_t total,
                const Control& control)
      : engine_(engine), model_(model), trunk_(trunk), section_(section), total_(total), control_(control) {}

  // Adds the unreadable images to the folder's `left_out`.
  Result<ImageFeatures> read(ImageFolder& folder) {
    const Bytes of_image = Bytes{section_.width} * section_.height * section_.channel_count() * sizeof(float);
    const std::size_t at_once = std::max<Bytes>(kPartBytes / of_image, 1);
    const std::span<const ClassPicture> pictures = folder.listed.pictures;
    std::vector<LeftOut>& left_out = folder.listed.left_out;
    ImageFeatures all{.features = {.shape = {trunk_.features}}};
    for (std::size_t first = 0; first < pictures.size(); first += at_once) {
      TIDELINE_CHECK_OK(control_.check());
      report(0);
      const auto part = pictures.subspan(first, std::min(at_once, pictures.size() - first));
      std::size_t unread = left_out.size();
      TIDELINE_TRY(const DataSet data, read_listed_pictures(folder.path, part, section_, left_out));
      for (const ClassPicture& picture : part) {
        if (unread < left_out.size() && left_out[unread].name == picture.name)
          ++unread;
        else
          all.files.push_back(folder.path + "/" + picture.name);
      }
      const EvaluateControl progress{.cancel = control_.cancel, .progress = [&](std::size_t done, std::size_t) { report(done); }};
      if (data.size() > 0) TIDELINE_CHECK_OK(append_features(engine_, model_, trunk_.output, data, {}, progress, all.features));
      done_ += part.size();
    }
    if (all.features.numbers.size() != all.files.size() * static_cast<std::size_t>(trunk_.features) ||
        !std::ranges::all_of(all.features.numbers, [](float number) { return std::isfinite(number); }))
      return head_error(fmt::format("'{}' is not {} finite numbers for each image: check the input section of model.yaml",
                                    printable(trunk_.source), trunk_.features));
    return all;
  }

 private:
  void report(std::size_t of_part) const {
    control_.report({.what = "reading images", .done = done_ + of_part, .total = total_});
  }

  Engine& engine_;
  const Model& model_;
  const Trunk& trunk_;
  const InputSection& section_;
  std::size_t total_;
  const Control& control_;
  std::size_t done_ = 0;
};

// Moves a seeded share of each class, at least one image, from `train` to the result.
ImageFeatures hold_out(ImageFeatures& train, std::size_t classes, std::uint64_t seed) {
  const Features& all = train.features;
  std::vector<std::vector<std::size_t>> rows(classes);
  for (std::size_t row = 0; row < all.labels.size(); ++row) rows[static_cast<std::size_t>(all.labels[row])].push_back(row);
  std::vector<char> is_held(all.labels.size(), 0);
  SeededDraw draw(seed);
  for (std::vector<std::size_t>& of_class : rows) {
    draw.shuffle(of_class);
    for (std::size_t i = 0; i < std::max<std::size_t>(of_class.size() / kHeldOutOneIn, 1); ++i) is_held[of_class[i]] = 1;
  }
  ImageFeatures kept{.features = {.shape = all.shape}}, held = kept;
  const auto width = static_cast<std::size_t>(all.shape.front());
  for (std::size_t row = 0; row < all.labels.size(); ++row) {
    ImageFeatures& to = is_held[row] != 0 ? held : kept;
    const auto numbers = std::span(all.numbers).subspan(row * width, width);
    to.features.numbers.insert(to.features.numbers.end(), numbers.begin(), numbers.end());
    to.features.labels.push_back(all.labels[row]);
    to.files.push_back(std::move(train.files[row]));
  }
  train = std::move(kept);
  return held;
}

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

// Centres the features and brings their mean square to 1, so that one learning rate suits every trunk.
struct Standardiser {
  std::vector<float> mean;
  float scale = 1;

  explicit Standardiser(const Features& features) {
    std::vector<double> sums(static_cast<std::size_t>(features.shape.front()));
    for (std::size_t i = 0; i < features.numbers.size(); ++i) sums[i % sums.size()] += features.numbers[i];
    for (const double sum : sums) mean.push_back(static_cast<float>(sum / static_cast<double>(features.labels.size())));
    double squares = 0;
    for (std::size_t i = 0; i < features.numbers.size(); ++i) squares += std::pow(features.numbers[i] - mean[i % mean.size()], 2);
    if (squares > 0) scale = static_cast<float>(std::sqrt(static_cast<double>(features.numbers.size()) / squares));
  }
  void apply(Features& features) const {
    for (std::size_t i = 0; i < features.numbers.size(); ++i)
      features.numbers[i] = (features.numbers[i] - mean[i % mean.size()]) * scale;
  }
};

Result<Job> head_job(const NewHeadRequest& request, std::size_t samples) {
  const std::size_t per_epoch = (samples + kBatch - 1) / kBatch;
  const std::size_t steps = request.epochs > 0 ? request.epochs * per_epoch : std::max(kEpochs * per_epoch, kStepsMin);
  return parse_job(fmt::format("version: 1\nmodel: head.onnx\ndata: {{train: 'npy:features'}}\nworkers: 1\n"
                               "strategy: {{name: single, batch: {}}}\nrounds: {}\nseed: {}\n"
                               "optimiser: {{name: adam, rate: 0.01, weight_decay: 1, schedule: cosine}}\n",
                               kBatch, std::min(steps, limits::kTrainRoundsMax), request.seed),
                   "the head's job");
}

// Counts the head's results in `made`, and returns them as CSV.
Result<std::string> test_head(Engine& engine, const std::string& head, const ImageFeatures& test, const Control& control,
                              NewHead& made) {
  const Features& features = test.features;
  DataSet data;
  data.samples.spec = {"", DType::kFloat32, {std::ssize(features.labels), features.shape.front()}};
  data.samples.data = Buffer::copy_of(std::as_bytes(std::span(features.numbers)));
  data.labels = features.labels;
  std::vector<std::uint32_t> rows(data.size());
  std::iota(rows.begin(), rows.end(), 0U);
  TIDELINE_TRY(const Model model, Model::parse(head, "the head", ""));
  TIDELINE_TRY(const std::vector<float> logits, answers(engine, model, data, rows, {}, {.cancel = control.cancel}));
  const std::vector<float> probabilities = softmax_rows(logits, made.classes.size(), 1);
  std::string csv = "file,class,prediction,probability\n";
  std::size_t correct = 0;
  for (const std::size_t row : rows) {
    const auto scores = std::span(probabilities).subspan(row * made.classes.size(), made.classes.size());
    const auto best = std::ranges::max_element(scores);
    NewHead::Class& truth = made.classes[static_cast<std::size_t>(data.labels[row])];
    const NewHead::Class& predicted = made.classes[static_cast<std::size_t>(best - scores.begin())];
    ++truth.test;
    if (&predicted == &truth) {
      ++truth.correct;
      ++correct;
    }
    csv += fmt::format("{},{},{},{:.4f}\n", report::csv_field(test.files[row]), report::csv_field(truth.name),
                       report::csv_field(predicted.name), *best);
  }
  made.accuracy = static_cast<double>(correct) / static_cast<double>(rows.size());
  return csv;
}

std::string head_config(const InputSection& section, const std::vector<std::string>& classes, double accuracy) {
  return fmt::format("version: 1\n{}output:\n  steps:\n    - topk: {{k: {}}}\n  labels: {}\naccuracy: {:.4f}\n",
                     input_line(section), std::min(classes.size(), kTopClasses),
                     nlohmann::json(classes).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace),
                     std::max(accuracy, 1e-4));  // 0 is no accuracy there
}

// All that can be refused before the images are read.
Status check_start(const Model& model, const InputSection& section, const ImageFolder& images, std::size_t least) {
  const std::vector<std::string>& classes = images.listed.names;
  if (model.graph().inputs.size() != 1)
    return head_error(fmt::format("the model has {} inputs; a new head needs one, an image", model.graph().inputs.size()));
  if (section.follow) return head_error("a new head needs images of one size: set `size: [WIDTH, HEIGHT]` in model.yaml");
  if (classes.size() < 2)
    return head_error(fmt::format("'{}' has one class folder; a classifier needs at least two", printable(images.path)));
  std::vector<std::int32_t> labels;
  for (const ClassPicture& picture : images.listed.pictures) labels.push_back(picture.folder);
  TIDELINE_CHECK_OK(check_counts(images, labels, least));
  const auto config = parse_model_config(head_config(section, classes, 1), "model.yaml");
  if (!config) return with_context(config.error(), "the names of the class folders cannot be labels");
  if (config->output->labels != classes) return head_error("the names of the class folders must be UTF-8 text");
  return {};
}

}  // namespace

NewHeadFiles new_head_files(const std::string& out) { return {out + "/model.onnx", out + "/model.yaml", out + "/test.csv"}; }

Result<NewHead> train_new_head(Model model, InputSection section, const NewHeadRequest& request, const RunJob& run,
                               const Control& control) {
  const bool holds_out = request.test_images.empty();
  const std::size_t least = holds_out ? 2 : 1;
  TIDELINE_TRY(ImageFolder images, list_images(request.images, nullptr));
  const std::vector<std::string>& classes = images.listed.names;
  TIDELINE_CHECK_OK(check_start(model, section, images, least));
  ImageFolder test_images;
  if (!holds_out) {
    TIDELINE_TRY(test_images, list_images(request.test_images, &classes));
  }
  // A model that takes bytes normalises them itself.
  if (model.graph().tensor(model.graph().inputs.front()).spec.dtype == DType::kUint8) section.dtype = DType::kUint8;
  TIDELINE_TRY(const auto engine, make_engine({.threads = request.threads}));
  TIDELINE_TRY(const Trunk trunk, cut_trunk(*engine, model, request.cut, control));
  TIDELINE_TRY(model, Model::parse(trunk.onnx, "the trunk", ""));
  const std::size_t total = images.listed.pictures.size() + test_images.listed.pictures.size();
  if (const Bytes bytes = total * static_cast<Bytes>(trunk.features) * sizeof(float); bytes > kFeaturesBytesMax)
    return head_error(fmt::format("the features of {} images take {}; at most {} are kept: use fewer images or another --cut",
                                  total, format_bytes(bytes), format_bytes(kFeaturesBytesMax)));

  FeatureReader reader(*engine, model, trunk, section, total, control);
  TIDELINE_TRY(ImageFeatures train, reader.read(images));
  TIDELINE_CHECK_OK(check_counts(images, train.features.labels, least));
  TIDELINE_TRY(ImageFeatures test, holds_out ? hold_out(train, classes.size(), request.seed) : reader.read(test_images));
  if (test.files.empty()) return head_error(fmt::format("'{}' has no image that can be read", printable(request.test_images)));
  const Standardiser standardiser(train.features);
  standardiser.apply(train.features);
  standardiser.apply(test.features);

  TIDELINE_TRY(const Job job, head_job(request, train.files.size()));
  TIDELINE_TRY(const std::string untrained, make_head({trunk.features}, std::ssize(classes), request.seed));
  TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-head"));
  TIDELINE_TRY(const std::string head, train_on_features(job, untrained, train.features, nullptr, folder.path(), run));

  NewHead made{.features = trunk.source};
  for (const std::string& name : classes) made.classes.push_back({.name = name});
  for (const std::int32_t label : train.features.labels) ++made.classes[static_cast<std::size_t>(label)].train;
  for (const ImageFolder* each : {&images, &test_images}) {
    made.files += each->listed.files;
    for (const LeftOut& file : each->listed.left_out)
      made.left_out.push_back({each->path + "/" + file.name, file.why, file.is_picture});
  }
  TIDELINE_TRY(const std::string results, test_head(*engine, head, test, control, made));
  TIDELINE_TRY(const std::string whole, join_head(trunk, standardiser.mean, standardiser.scale, head));
  const NewHeadFiles files = new_head_files(request.out);
  TIDELINE_CHECK_OK(make_folders(request.out));
  TIDELINE_CHECK_OK(write_file_atomic(files.model, whole));
  TIDELINE_CHECK_OK(
      write_file_atomic(files.config, head_config(section, classes, made.accuracy) + measured_weights_line(sha256(whole))));
  TIDELINE_CHECK_OK(write_file_atomic(files.results, results));
  return made;
}

}  // namespace tideline::train
