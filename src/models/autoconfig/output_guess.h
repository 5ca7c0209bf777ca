// What a model's outputs are, by its files and a trial run: boxes in a layout of the table of export signatures (signatures.h),
// classes, text boxes, or numbers that stay as they are. Pure; thread-safe.
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/tensor/tensor.h"
#include "models/autoconfig/clues.h"
#include "models/autoconfig/trial_outputs.h"
#include "models/output/output_section.h"

namespace tideline {

// What made the answer, as far as the preparation of pictures follows from it.
enum class Family {
  kOther,
  kUltralytics,
  kYolox,
  kDetr,
  kRtDetr,
  kTorchvision,
  kTensorflow,
  kSsd,
  kUltraFace,
  kPaddle,
  kPaddleDetection
};

struct OutputGuess {
  std::string what;          // "a detector of 80 classes"
  OutputSection section;     // without labels; without steps the results are the model's outputs
  std::int64_t classes = 0;  // 0: the numbers do not say
  Family family = Family::kOther;
  bool is_sure = false;
  std::string why;
  std::vector<std::string> notes;
  bool finds_boxes = false;
  bool is_unknown = false;  // nothing says what its raw outputs are
};

inline constexpr std::int64_t kClassesShown = 5;

// For outputs that no step reads. `why` completes "results are the model's outputs as they are, because ...".
OutputGuess raw_outputs(std::string what, std::string_view why);

// Of a guess that reads classes: raw outputs instead where it would drop another class output. Other outputs that it does not
// read get a note.
OutputGuess account_for_outputs(OutputGuess guess, const Clues& clues);

// A recogniser of text, which is no model by itself: kUnsupported, and what it is for.
Error reads_text(const Clues& clues);

// `outputs` as the model made them of a picture of width x height pixels. kUnsupported says what else the model answers with.
Result<OutputGuess> guess_output(const std::vector<Tensor>& outputs, const Clues& clues, std::uint32_t width,
                                 std::uint32_t height, const ShiftedRun& shifted);

}  // namespace tideline
