// What a model and its input are named by, and what they become: an engine, the model with its measured shapes, its chain of
// blocks, and sample values of cut 0. Where everything about a model begins: inspecting, profiling, planning, running.
//
//   TIDELINE_TRY(const LoadedModel loaded, load_model({.model = "det.onnx", .config = "det.yaml", .input = "photo.jpg"}, {}));
//   TIDELINE_TRY(const std::vector<Tensor> inputs, read_input(loaded, "other.jpg"));
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/control.h"
#include "models/engine/engine.h"
#include "models/load/model_version.h"
#include "models/model/chain.h"
#include "models/model/gate_section.h"
#include "models/model/model.h"
#include "models/output/result_type.h"
#include "models/output/value_section.h"

namespace tideline {

// As on the command line.
struct ModelArguments {
  std::string model;                // an .onnx file; "-": standard input
  std::string config;               // model.yaml; empty: none
  std::vector<std::string> shapes;  // NAME=1,3,224,224; "?" for a size that differs between requests
  // Nothing: 1, or more where single tensors cross in few places; see LoadedModel::width_note.
  std::optional<std::uint32_t> cut_width = 1;
  // With `cut_width` left open: chain_sha256 and structure_sha256 of the profiles and plans that are at hand. The model is then
  // cut as they have it.
  std::vector<Sha256> known_chains = {};
  // A JPEG or PNG for an input section, an .npy otherwise, or a folder (models/load/inputs.h); empty: seeded numbers.
  std::string input;
  std::vector<std::string> values;  // NAME=FILE, for any input, beside a picture too
  int threads = 1;
  // False: an input section is content without a sample image; the sizes of cuts 0 and 1 are then not known, and LoadedModel has
  // no sample.
  bool needs_sample = true;
  // False: names of classes stay unread, which nothing but reports needs.
  bool needs_labels = true;
  // Set by variant_arguments() (variants.h): `model` is the file of this variant of `config`.
  std::string variant = {};
  // Also cut inside the groups of a quantised model, as releases before 0.5.0 did (models/model/quantised_groups.h).
  bool is_ungrouped = false;
  bool has_threads = false;  // The user has given `threads`.
  // The file from which `model` was derived, beside which the hub's files lie; empty: `model` itself.
  std::string original = {};
};

// An early output that model.yaml names, and the blocks up to it.
struct LoadedExit {
  double accuracy = 1;
  Chain chain;
};

// An exit by which requests leave when its answer is sure enough.
struct LoadedGate {
  Chain chain;
  ExitRule rule;
  bool is_probability = false;  // what the output has; otherwise logits
};

struct LoadedModel;

// A variant that model.yaml names (variants.h).
struct LoadedVariant {
  std::string name;
  std::string file;
  double accuracy = 1;
  std::shared_ptr<const LoadedModel> loaded = nullptr;  // null until load_variants()
};

// A resource; move-only. Const use from several threads is safe as far as its parts are.
struct LoadedModel {
  std::unique_ptr<Engine> engine;
  Model model;
  Chain chain;
  std::vector<Tensor> sample;  // one value for each tensor of chain.cuts[0], in that order
  // The inputs for which nobody gave a value: seeded numbers took their place, in the probe and in `sample`.
  std::vector<std::string> made_up_inputs;
  std::vector<std::string> named_inputs;     // given by name: the same in every request
  std::vector<std::string> labels = {};      // of the output section's classes; empty: none were given
  std::optional<double> accuracy = {};       // of the whole model, where model.yaml says it
  std::vector<LoadedExit> exits = {};        // in the order of model.yaml
  std::string labels_note = {};              // what is odd about `labels`; empty: nothing
  std::vector<GateSection> gates = {};       // of model.yaml, in its order
  std::vector<LoadedGate> exit_gates = {};   // those among them that are exits, in that order
  std::uint32_t cut_width = 1;               // as given, or as chosen
  std::string width_note = {};               // of a width above 1 that was chosen: which, and why
  std::vector<LoadedVariant> variants = {};  // the most accurate first
  std::string variant = {};                  // the name of the variant that this is; empty: the full model
  std::vector<ValueSection> named_values = {};
  ResultParts result_parts = {};  // how its results are compared
  ModelVersion version = {};

  // Of `sample`, as ClusterClient::run takes them.
  std::vector<TensorView> sample_views() const;
};

// Loads the model, runs it once to learn its shapes, and cuts it. With an input section the sample image comes from
// `arguments.input`: without one kInvalidArgument says so.
Result<LoadedModel> load_model(const ModelArguments& arguments, const Control& control);
// The same for a model in memory; `arguments.model` is at most its original, and external data is refused.
Result<LoadedModel> load_model_bytes(std::string_view onnx, std::string_view name, const ModelArguments& arguments,
                                     const Control& control);

// What runs when the model is left by that exit (empty: the whole model). Valid as long as `loaded`. kInvalidArgument when
// model.yaml names no such exit.
Result<const Chain*> chain_to(const LoadedModel& loaded, const std::string& exit);
// From here on the model ends at that exit: `chain` is the exit's. kInvalidArgument when model.yaml names no such exit.
Status leave_by(LoadedModel& loaded, const std::string& exit);

// Model::load() of a file that a person names: "-" is standard input, without external data.
Result<Model> read_model(const std::string& path, const ModelOptions& options);

// The tensor of cut 0 that is a picture's file, if there is one.
std::optional<std::size_t> picture_tensor(const Chain& chain);

// What to say of the width: that it was chosen, or "--cut-width 4 gives 116 blocks instead of 17". Nothing when it was given, or
// is 1, and wider cuts give few more blocks.
std::optional<std::string> width_hint(const LoadedModel& loaded);

// The tensors of cut 0 with the contents of one file: an image when the chain starts with input steps, an .npy otherwise (for a
// model of several inputs: a folder with one NAME.npy for each). Tensors that the file does not give, and those given by name,
// keep their value of `sample`.
Result<std::vector<Tensor>> read_input(const LoadedModel& loaded, const std::string& path);

// Of a model that takes a batch of pictures: those of one request, as many as it takes. With one file the same as read_input():
// of a batch it is then in every place.
Result<std::vector<Tensor>> read_inputs(const LoadedModel& loaded, const std::vector<std::string>& files);
// How files become requests: one each, or a batch each, the last filled up with the first ones.
std::vector<std::vector<std::string>> requests_of(const LoadedModel& loaded, const std::vector<std::string>& files);

// The same with the bytes of one file in memory; `name` is for errors.
Result<std::vector<Tensor>> read_input_bytes(const LoadedModel& loaded, std::string_view bytes, const std::string& name);

// The files that a path of inputs names: itself, or all images and .npy files in a folder, sorted.
Result<std::vector<std::string>> input_files(const LoadedModel& loaded, const std::string& path);

// A file that no request can be made of, and why.
struct UnreadFile {
  std::string file;
  std::string why;
};
// Those of input_files() that decode; `unread` gets the others. The first one's error when there are no others.
Result<std::vector<std::string>> readable_files(const LoadedModel& loaded, const std::string& path,
                                                std::vector<UnreadFile>& unread, const Control& control);

}  // namespace tideline
