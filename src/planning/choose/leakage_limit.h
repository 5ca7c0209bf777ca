// `--limit leakage=X`: from the file that `tideline privacy` wrote to the number of blocks that stay on the source.
//
// A cut is a function of every cut before it, so the cuts that leak too much are always the first ones, and the limit is exactly
// a Question::keep_on_source. docs/internals/formats/other-output.md has the file. Thread-safe.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/hash.h"
#include "core/base/result.h"

namespace tideline {

struct ModelArguments;
struct PlanInputArguments;
struct PlanInputs;
struct Question;

inline constexpr std::string_view kLeakageFormat = "tideline-leakage";
inline constexpr int kLeakageVersion = 1;

// What planning reads of a leakage file.
struct CutLeakages {
  Sha256 model_sha256;
  Sha256 chain_sha256;
  Sha256 structure_sha256;
  std::vector<double> by_cut;  // 0 to 1; not empty
  std::vector<std::string> notes;
};
Result<CutLeakages> parse_leakage(std::string_view json, std::string_view name);

struct LeakageSubject {
  Sha256 model_sha256, chain_sha256, structure_sha256;
  std::size_t cuts = 0;
};
// Reads the file `given`, or else the one beside the model, and checks that it is of `subject`, unless that is null.
Result<CutLeakages> read_leakage_of(const LeakageSubject* subject, const ModelArguments& model, const std::string& given);

// NAME.leakage.json beside NAME.onnx.
std::string leakage_file_beside(const std::string& model);

// The first cut from which on none leaks more than `limit`; by_cut.size() if the last one does.
std::uint32_t first_cut_within(std::span<const double> by_cut, double limit);

// Sets `private_blocks` and raises `keep_on_source`, and says so in the notes; does nothing without a limit on leakage. `exit`:
// by which every request leaves, or empty. kNotFound or kInvalidArgument, with the command that writes the file, if it is missing
// or of another model; kInfeasible if the result must go to a node and leaks too much itself.
Status apply_leakage_limit(const PlanInputArguments& arguments, const std::string& exit, PlanInputs& inputs, Question& question);

// kInvalidArgument if the question limits leakage: a table has no model to measure.
Status refuse_leakage_of_table(const Question& question);

}  // namespace tideline
