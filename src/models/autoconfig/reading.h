// Reading: what a person would have to write in model.yaml, found in the model itself: in what its exporter wrote down, in the
// files that a model hub keeps beside it, in its graph and shapes, and in the numbers that it answers with when it is run once.
//
//   TIDELINE_TRY(const Reading reading, read_a_model("yolov8n.onnx", {.photo = "street.jpg"}, cancel));
//   TIDELINE_CHECK_OK(write_file_atomic("yolov8n.yaml", write_model_yaml(reading)));
//
// A value. docs/guides/models.md says which models are read.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "models/model/model_config.h"

namespace tideline {

enum class Certainty : std::uint8_t { kSure, kGuessed };

// Of one setting of model.yaml: how it was found.
struct Remark {
  std::string setting;  // its key: "size", "mean"; "steps" of the output section
  Certainty certainty = Certainty::kGuessed;
  std::string why;    // "the file says float32[1,3,640,640]"
  std::string check;  // how a person finds out whether it is right; empty where nobody has to
};

// The same model with its pictures prepared in another way that is likely too.
struct OtherWay {
  std::string name;  // "colours in the order bgr"
  InputSection input;
};

struct Reading {
  std::string model;  // the file's name
  std::string what;   // "a detector of 80 classes, as Ultralytics exports it"
  ModelConfig config;
  std::vector<Remark> remarks;                   // one for each setting that is written
  std::vector<std::string> notes;                // what the model answers beside that, and is not read
  std::vector<OtherWay> others;                  // other normalisations, the likeliest first
  std::vector<std::string> missing_inputs = {};  // need a value from the user before the model can run on real data
  bool guesses_normalisation = false;            // neither the model's files nor a recognised family determine it
};

struct ReadingOptions {
  std::string photo;                                        // an image or another sample (signal_guess.h); empty: synthetic
  std::map<std::string, std::vector<std::int64_t>> shapes;  // of inputs that the file leaves open
  int threads = 1;
  bool needs_fixed_size = false;  // no sample will say how large pictures are, so a hub's sizes cannot follow them
  // Width over height of the camera's frames, for an input size without needless padding. 0: the model's usual size.
  double aspect_ratio = 0;
  // Without one: whether the frames have the photo's. Only asked where that would save padding; empty: no.
  std::function<bool()> has_photo_shape = {};
  std::string labels = {};  // the data set that names the classes (known_labels.h), for a model whose files do not
  std::string family = {};  // "yolox", where the caller knows the model by its hash
};

// Loads the model and runs it once, or a few times where its sizes have to be found. Embeddings and unknown outputs get no steps.
// kUnsupported names what the model is when it has a known kind of result that no step reads; errors of loading and running.
Result<Reading> read_a_model(const std::string& path, const ReadingOptions& options, const CancelToken& cancel);

// For commands that give results: kInvalidArgument, with the command that settles it, where the normalisation is a guess.
Status check_normalisation_is_known(const Reading& reading, const std::string& path);

// The input section with its colours in the other order. REQUIRES: it has three channels.
OtherWay with_swapped_colours(InputSection input);

// For a network that is known to have torchvision's or timm's ImageNet preprocessing, and to end in a softmax.
Reading imagenet_classifier(const std::string& file, std::int64_t classes);

// The model.yaml, with a comment beside each setting. parse_model_config() makes Reading::config of it.
// With `model`, the reading's file, it leaves out what that and the files beside it state, because loading reads them again.
std::string write_model_yaml(const Reading& reading, const std::string& model = "");

// What a remark's setting is set to, in a line at most: "[640, 640]", "boxes, nms", "80 names".
std::string setting_text(const Reading& reading, std::string_view setting);

// "a detector of 80 classes; pictures of 640 x 640 pixels, letterbox, rgb": for the note of a command that was given no
// model.yaml.
std::string summary(const Reading& reading);

}  // namespace tideline
