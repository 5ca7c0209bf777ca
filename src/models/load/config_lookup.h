// The one place that knows which files can be the model.yaml of a model. The noise is in model.yaml and the ONNX file alone has
// no protection, so the lookup also says whether its answer would lose the noise of another file. Thread-safe.
#pragma once

#include <string>

#include "core/base/result.h"

namespace tideline {

struct ConfigLookup {
  std::string file;  // empty: none. A dangling link is returned, so that reading it reports the mistake
  // kInvalidArgument if `file` has no noise, another file that could be meant for the model has, and no nearer one says
  // `noise: off`. Callers that send inputs to other machines fail with it; the others print it as a note.
  Status noise;
};

// `given` if it is not empty: naming a file is an explicit choice. Otherwise NAME.yaml beside NAME.onnx.
ConfigLookup find_config(const std::string& model, const std::string& given = {});

// NAME.yaml beside NAME.onnx, for a model that gets images, sound or readings. Empty if there is none, or if it has no `input`
// and so is some other file. One that cannot be parsed is returned, so that reading it reports the mistake.
std::string input_config_beside(const std::string& model);

// The image, or the first one of a folder of images; empty for anything else. A folder with arrays in it is one of arrays.
std::string first_image(const std::string& input);

// For a model in the folder of `serve`, whose layout gives more files a meaning (docs/guides/serving.md). `model` is
// `repository` followed by the names within it.
ConfigLookup find_repository_config(const std::string& repository, const std::string& model);

// ConfigLookup::noise for commands that use no config but a given one.
Status check_noise_is_used(const std::string& model, const std::string& given);

// Also if the file has a mistake elsewhere: leaving out a config that was refused must not switch its noise off.
bool configures_noise(const std::string& config);

}  // namespace tideline
