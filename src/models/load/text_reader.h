// Reads a line of text in a picture with a recogniser of the PP-OCR family (CRNN and SVTR with a CTC head): what a text detector
// has boxed becomes words. Runs in this process.
//
// Such a network takes [1, 3, 48, width] in BGR, each value (v / 255 - 0.5) / 0.5, and answers [1, steps, 1 + characters (+ 1)]
// probabilities: class 0 is "nothing new", a last one beyond the characters is the space. The likeliest class of each step
// counts, and neighbours that are equal are one (Graves et al., "Connectionist Temporal Classification", ICML 2006, best path
// decoding).
//
//   TIDELINE_TRY(TextReader reader, TextReader::load("rec.onnx", "keys.txt"));
//   TIDELINE_TRY(const TextLine line, reader.read(photo.view(), corners, cancel));   // {"Region-based segmentation", 0.98}
#pragma once

#include <array>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/image/image.h"
#include "models/engine/engine.h"

namespace tideline {

struct TextLine {
  std::string text;
  double score = 0;  // the mean probability of its characters; 0 of none
};

// Best path decoding of `steps` rows of `classes` probabilities. A class beyond the characters is a space.
TextLine decode_line(std::span<const float> probabilities, std::size_t classes, const std::vector<std::string>& characters);

// The characters that the network's file lists itself, one a line, as RapidOCR's exports do (`character` of its metadata); empty:
// none. Errors of reading a model.
Result<std::string> characters_in(const std::string& model);

// Move-only; one line at a time.
class TextReader {
 public:
  // `characters`: a file with one character a line, in the order of the network's classes; empty: characters_in().
  // kInvalidArgument when there are none, or more than the network's classes, or the network does not take pictures of 48 pixels'
  // height.
  static Result<TextReader> load(const std::string& model, const std::string& characters);

  // `corners` as cut_out() takes them; `picture` in BGR. Text that stands upright, higher than it is long, is turned to the left.
  Result<TextLine> read(const ImageView& picture, const std::array<double, 8>& corners, const CancelToken& cancel);

 private:
  TextReader() = default;
  std::unique_ptr<Engine> engine_;
  std::unique_ptr<Session> session_;
  std::vector<std::string> characters_;
};

}  // namespace tideline
