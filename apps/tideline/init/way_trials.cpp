#include "way_trials.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <sstream>

#include <fmt/format.h>

#include "core/base/box_overlap.h"
#include "core/base/file_text.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/data/class_folders.h"
#include "models/evaluate/evaluate.h"
#include "models/input/picture_files.h"
#include "models/load/real_inputs.h"
#include "models/load/unsplit.h"
#include "options/model_options.h"
#include "runtime/events/decode_result.h"

namespace tideline::app {
namespace {

namespace fs = std::filesystem;

// More say nothing new, and a person waits.
constexpr std::size_t kPicturesTried = 200;
constexpr double kCovered = 0.5;

struct TrueBox {
  std::int64_t label = 0;
  double x1 = 0, y1 = 0, x2 = 0, y2 = 0;
};

// "class cx cy w h" in parts of the picture; more numbers are the corners of an outline.
Result<std::vector<TrueBox>> read_boxes(const std::string& path) {
  TIDELINE_TRY(const std::string bytes, read_file(path, limits::kYamlFileBytesMax));
  std::string storage;
  TIDELINE_TRY(const std::string_view text, text_of(bytes, printable(path, 400), storage));
  std::vector<TrueBox> boxes;
  std::size_t line = 0;
  for (const std::string& row : split(text, '\n')) {
    ++line;
    std::istringstream numbers(row);
    TrueBox box;
    if (!(numbers >> box.label)) {
      if (row.find_first_not_of(" \t\r") == std::string::npos) continue;
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{}:{}: expected a class and its box: 0 0.5 0.5 0.2 0.3", printable(path, 400), line)};
    }
    std::vector<double> values;
    for (double value = 0; numbers >> value;) values.push_back(value);
    if (values.size() < 4 || values.size() % 2 != 0)
      return Error{ErrorCode::kInvalidArgument, fmt::format("{}:{}: expected centre, width and height, found {} numbers",
                                                            printable(path, 400), line, values.size())};
    if (values.size() == 4) {
      box.x1 = values[0] - values[2] / 2, box.x2 = values[0] + values[2] / 2;
      box.y1 = values[1] - values[3] / 2, box.y2 = values[1] + values[3] / 2;
    } else {
      box.x1 = box.y1 = 1;
      for (std::size_t i = 0; i < values.size(); i += 2) {
        box.x1 = std::min(box.x1, values[i]), box.x2 = std::max(box.x2, values[i]);
        box.y1 = std::min(box.y1, values[i + 1]), box.y2 = std::max(box.y2, values[i + 1]);
      }
    }
    boxes.push_back(box);
  }
  return boxes;
}

struct TruePicture {
  std::string file;
  std::vector<TrueBox> boxes;
};

Result<std::vector<TruePicture>> read_truth(const std::string& folder) {
  std::error_code error;
  const bool is_apart = fs::is_directory(folder + "/images", error) && fs::is_directory(folder + "/labels", error);
  const std::string images = is_apart ? folder + "/images" : folder, labels = is_apart ? folder + "/labels" : folder;
  TIDELINE_TRY(const std::vector<std::string> names, list_files(images));
  std::vector<TruePicture> pictures;
  for (const std::string& name : pick_pictures(images, names).pictures) {
    const fs::path label = fs::path(labels) / fs::path(name).replace_extension(".txt");
    if (!fs::exists(label, error) || pictures.size() == kPicturesTried) continue;
    TruePicture picture{.file = images + "/" + name};
    TIDELINE_TRY(picture.boxes, read_boxes(label.string()));
    pictures.push_back(std::move(picture));
  }
  if (pictures.empty())
    return Error{
        ErrorCode::kNotFound,
        fmt::format("{} has no images with a .txt label file (images/door.jpg and labels/door.txt)", printable(folder, 400))};
  return pictures;
}

std::vector<TrueBox> found_in(const ModelResult& result) {
  std::vector<TrueBox> boxes;
  if (boxes_of(result) == nullptr) return boxes;
  const Detections::Frame& frame = std::get<Detections>(result).frames[0];
  if (!frame.size) return boxes;
  const double width = frame.size->width, height = frame.size->height;
  for (const Detection& box : frame.boxes)
    if (box.prediction.class_id && std::isfinite(box.x1 + box.y1 + box.x2 + box.y2))
      boxes.push_back({*box.prediction.class_id, box.x1 / width, box.y1 / height, box.x2 / width, box.y2 / height});
  return boxes;
}

// Boxes come in the order of their scores; each takes the object that it covers best.
void judge(std::vector<TrueBox> truth, const std::vector<TrueBox>& found, WayTrial& trial) {
  trial.all += truth.size();
  for (const TrueBox& box : found) {
    const auto best = std::max_element(truth.begin(), truth.end(), [&](const TrueBox& a, const TrueBox& b) {
      return (a.label == box.label ? intersection_over_union(a, box) : 0) <
             (b.label == box.label ? intersection_over_union(b, box) : 0);
    });
    if (best != truth.end() && best->label == box.label && intersection_over_union(*best, box) >= kCovered) {
      ++trial.right;
      truth.erase(best);
    } else {
      ++trial.wrong;
    }
  }
}

Status try_boxes(const Context& context, const std::string& model, Reading reading, const std::vector<TruePicture>& pictures,
                 int threads, WayTrial& trial) {
  TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-way"));
  reading.config.input = trial.input;
  const std::string config = folder.path() + "/model.yaml";
  TIDELINE_CHECK_OK(write_file_atomic(config, write_model_yaml(reading)));
  const Control control{.cancel = context.interrupted};
  TIDELINE_TRY(const LoadedModel loaded,
               load_model({.model = model, .config = config, .input = pictures.front().file, .threads = threads}, control));
  TIDELINE_CHECK_OK(check_real_inputs(loaded));
  TIDELINE_TRY(Unsplit unsplit, Unsplit::load(loaded, {.cancel = &context.interrupted}));
  const ModelSignature signature = signature_of(loaded);
  Progress progress(context, trial.name, pictures.size());
  for (std::size_t i = 0; i < pictures.size(); ++i) {
    TIDELINE_TRY(const std::vector<Tensor> inputs, read_input(loaded, pictures[i].file));
    TIDELINE_TRY(const std::vector<Tensor> outputs, unsplit.run(inputs, context.interrupted));
    judge(pictures[i].boxes, found_in(decode_result(signature, outputs, seen_pictures(signature, inputs))), trial);
    progress.advance_to(i + 1);
  }
  return {};
}

Status try_classes(const Context& context, const std::string& path, const Reading& reading, const std::string& folder,
                   int threads, WayTrial& trial) {
  const std::string where = "images:" + folder;
  const OutputSection& output = *reading.config.output;
  TIDELINE_TRY(const Model model, read_model(path, {.outputs = output.tensors}));
  std::vector<std::string> notes, classes;
  if (!output.labels.empty()) {
    TIDELINE_TRY(const std::vector<std::string> folders, train::class_names(where));
    TIDELINE_TRY(classes, train::classes_by_labels(folders, output.labels, notes));
  }
  TIDELINE_TRY(const train::DataSet data, train::read_data(where, &trial.input, classes));
  TIDELINE_TRY(const auto engine, make_engine({.threads = threads}));
  Progress progress(context, trial.name, data.size());
  const train::EvaluateControl control{.cancel = context.interrupted,
                                       .progress = [&](std::size_t done, std::size_t) { progress.advance_to(done); }};
  TIDELINE_TRY(const train::Evaluation result, train::evaluate(*engine, model, data, {}, control));
  trial.right = result.correct;
  trial.loss = result.loss;
  trial.all = result.samples;
  trial.wrong = trial.all - trial.right;
  return {};
}

// A picture more or less is chance; the loss tells then.
bool is_better(const WayTrial& one, const WayTrial& other) {
  constexpr double kClear = 0.02, kLessLoss = 0.9;
  if (one.right >= other.right + 2 && one.accuracy() > other.accuracy() + kClear) return true;
  if (other.right >= one.right + 2 && other.accuracy() > one.accuracy() + kClear) return false;
  return one.loss && other.loss && *one.loss < kLessLoss * *other.loss;
}

// The first one stays unless another is clearly better. A mere guess gives way to any lower loss.
const WayTrial& best_way(const std::vector<WayTrial>& trials, const Reading& reading) {
  const WayTrial* best = &trials.front();
  for (const WayTrial& trial : trials)
    if (is_better(trial, *best) || (reading.guesses_normalisation && !is_better(*best, trial) && trial.loss < best->loss))
      best = &trial;
  return *best;
}

std::string seen_of(const WayTrial& trial) {
  return fmt::format("{:.0f} % correct{}", 100 * trial.accuracy(), trial.loss ? fmt::format(", loss {:.2f}", *trial.loss) : "");
}

}  // namespace

double WayTrial::accuracy() const {
  const std::size_t judged = all + right + wrong;
  return judged == 0 ? 0 : 2 * static_cast<double>(right) / static_cast<double>(judged);
}

Result<std::vector<WayTrial>> try_ways(const Context& context, const std::string& model, const Reading& reading,
                                       const std::string& folder, int threads) {
  if (!reading.config.input)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("{} does not take images: use `tideline evaluate` with arrays", printable(reading.model))};
  if (!reading.config.output || reading.config.output->steps.empty())
    return Error{ErrorCode::kUnsupported,
                 fmt::format("labelled images can only evaluate classes and boxes, but {} is {}: run without --data",
                             printable(reading.model), printable(reading.what))};
  const OutputKind last = reading.config.output->steps.back().kind;
  const bool has_boxes = last == OutputKind::kBoxes || last == OutputKind::kNms;
  if (!has_boxes && last != OutputKind::kTopk)
    return Error{ErrorCode::kUnsupported, "labelled images can only evaluate classes and boxes, and this model outputs neither"};
  std::vector<TruePicture> pictures;
  if (has_boxes) {
    TIDELINE_TRY(pictures, read_truth(folder));
  }
  std::vector<WayTrial> trials{{"as detected", *reading.config.input}};
  for (const OtherWay& way : reading.others) trials.push_back({way.name, way.input});
  const auto measure = [&](WayTrial& trial) {
    return has_boxes ? try_boxes(context, model, reading, pictures, threads, trial)
                     : try_classes(context, model, reading, folder, threads, trial);
  };
  for (WayTrial& trial : trials) TIDELINE_CHECK_OK(measure(trial));
  if (reading.config.input->channels == ChannelOrder::kGrey) return trials;
  // A wrong order of colours costs less than a wrong normalisation, so it is tried with the best one alone.
  const OtherWay swapped = with_swapped_colours(best_way(trials, reading).input);
  trials.push_back({swapped.name, swapped.input});
  TIDELINE_CHECK_OK(measure(trials.back()));
  return trials;
}

void settle_way(Reading& reading, const std::vector<WayTrial>& trials, const std::string& folder) {
  const WayTrial* const chosen = &best_way(trials, reading);
  const WayTrial* next = nullptr;
  for (const WayTrial& trial : trials)
    if (&trial != chosen && (next == nullptr || is_better(trial, *next))) next = &trial;
  const bool is_clear = chosen->right > 0 && (next == nullptr || is_better(*chosen, *next));
  reading.config.input = chosen->input;
  if (is_clear) reading.guesses_normalisation = false;
  for (Remark& remark : reading.remarks) {
    if (remark.setting != "mean" && remark.setting != "channels") continue;
    remark.why = fmt::format("{} in {}{}", seen_of(*chosen), folder, next == nullptr ? "" : "; second best: " + seen_of(*next));
    if (!is_clear) continue;
    remark.certainty = Certainty::kSure;
    remark.check.clear();
  }
}

}  // namespace tideline::app
