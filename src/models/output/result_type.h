// What a model's result means, which decides how two results are compared (agreement.h). Values.
//
// `results` of model.yaml states it where neither the output steps nor the model do (docs/formats/model.md):
//
//   results:
//     - {tensor: pooled, type: embeddings}
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/base/yaml.h"
#include "models/output/value_section.h"

namespace tideline {

enum class ResultType : std::uint8_t { kValues, kClasses, kBoxes, kMasks, kEmbeddings, kText };
std::string_view to_string(ResultType type);

struct ResultSection {
  std::string tensor;  // empty: every output that no other entry names
  ResultType type = ResultType::kValues;
  bool operator==(const ResultSection&) const = default;
};
// kInvalidArgument names file, line and column.
Result<std::vector<ResultSection>> read_result_sections(const YamlNode& node);

// A part of a result that is judged on its own, so that larger numbers elsewhere cannot hide its error.
struct ResultPart {
  std::string name;
  ResultType type = ResultType::kValues;
  std::size_t tensor = 0;                  // its position in the result
  std::uint32_t ranks = 1;                 // classes: the tensor lists this many for each row, the best first
  std::optional<ValueSection> value = {};  // values: only this number of the tensor
  bool is_assumed = false;                 // nothing tells the type, so it is compared as values
};
using ResultParts = std::vector<ResultPart>;

// The parts of a result in the short form that a node is sent (wire::StageCache).
enum class SameBy : std::uint8_t {
  kNumbers = 0,     // every tensor as values
  kBestClass = 1,   // of each row of scores
  kFirstClass = 2,  // of each row of `classes` classes, which stand in the second tensor
  kBoxes = 3,
  kMasks = 4,
  kEmbeddings = 5,
  kText = 6,  // in the last tensor
};
// Whether results are classes, which do not depend on positions in the frame.
constexpr bool is_classification(SameBy by) { return by == SameBy::kBestClass || by == SameBy::kFirstClass; }

struct SameRule {
  SameBy by = SameBy::kNumbers;
  std::uint32_t classes = 1;
  bool operator==(const SameRule&) const = default;
};
// kNumbers, the strictest, for parts of several types.
SameRule same_rule(const ResultParts& parts);
// The way back, for a result of that many tensors.
ResultParts parts_of(const SameRule& rule, std::size_t tensors);

}  // namespace tideline
