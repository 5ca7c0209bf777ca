// Loads a model for a caller that supplies the inputs later. Unlike load_model() it needs no sample, and dimensions that the file
// leaves open stay open.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/platform/temp_folder.h"
#include "models/load/load.h"

namespace tideline {

struct RequestModel {
  LoadedModel loaded;
  ModelArguments arguments = {};          // from which load_model() makes `loaded`
  std::optional<TempFolder> folder = {};  // holds the synthetic samples that `arguments` name
  std::string note = {};                  // the sizes that were assumed; empty: none
};

// Probes and cuts the model. Without a sample it uses a synthetic image, and tries usual sizes for open dimensions. A sample
// fixes the open dimensions unless `keeps_open` is set. The model then has the blocks of `known_chains`, or of the layers `cuts`,
// also if those exist only for fixed sizes. `splits`: it has those of `plan` if it can, so that both find the same split.
Result<RequestModel> load_request_model(ModelArguments arguments, bool keeps_open, const Control& control,
                                        const std::vector<std::string>& cuts = {}, bool splits = false);

// Lets requests give the inputs that a sample folder has as NAME.npy, unless model.yaml fixes them or the sample is media.
// Returns those that a request may omit together: the ones that the folder has once for all its requests.
Result<std::vector<std::string>> free_sampled_inputs(const ModelArguments& arguments, LoadedModel& loaded);

// The file as a single block, without a probe run, so no size has to be guessed. It can be run but not planned. In its sample,
// inputs with open dimensions are zeros, of size 1 in those dimensions. REQUIRES: `arguments` name no config and no sample.
Result<RequestModel> load_uncut_model(const ModelArguments& arguments);

// The tensors of the first and the last cut, with the dimensions that vary between requests left open. An image is uint8[?], and
// has the name of the model's input that it becomes.
std::vector<TensorSpec> request_inputs(const LoadedModel& loaded);
std::vector<TensorSpec> request_outputs(const LoadedModel& loaded);
// Whether a tensor input, as opposed to an image file, may differ in shape between requests.
bool has_open_inputs(const LoadedModel& loaded);

}  // namespace tideline
