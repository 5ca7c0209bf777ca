// A model with everything that a node needs to measure it as it is measured here: the question, and the bytes that it names.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "core/base/hash.h"
#include "core/base/result.h"
#include "models/load/load.h"
#include "net/wire/messages.h"

namespace tideline {

struct ModelFiles {
  wire::MeasureModel question;  // without codecs and time
  std::map<Sha256, std::string> bytes;
};

// kSynthetic has the sizes of the loaded model's sample, and of its values only the `constants` of model.yaml.
enum class ProfileSample : std::uint8_t { kGiven, kSynthetic };

// Reads the files that `arguments` name once more; `loaded` is what became of them. Errors of reading.
// REQUIRES: none of them was standard input.
Result<ModelFiles> model_files(const ModelArguments& arguments, const LoadedModel& loaded, ProfileSample sample);

}  // namespace tideline
