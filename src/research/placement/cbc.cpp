#include "research/placement/cbc.h"

#include <chrono>
#include <cstdlib>
#include <sstream>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/process.h"
#include "core/platform/temp_folder.h"

namespace tideline::placement {
namespace {

constexpr std::size_t kSolutionBytesMax = std::size_t{256} << 20;

// One term a line: cbc's reader has a limit on their length.
std::string lp_terms(const Programme::Terms& terms) {
  std::string text;
  for (const auto& [variable, factor] : terms)
    if (factor != 0) text += fmt::format(" {} {} {}\n", factor < 0 ? '-' : '+', std::abs(factor), variable);
  return text;
}

// "Optimal - objective value 3", then "INDEX NAME VALUE COST" for each variable that is not 0.
Status read_solution(const std::string& text, CbcResult& result) {
  std::istringstream lines(text);
  std::string status, line;
  std::getline(lines, status);
  const auto says = [&](std::string_view words) { return status.find(words) != std::string::npos; };
  result.is_proven =
      status.starts_with("Optimal") || status.starts_with("Infeasible") || status.starts_with("Integer infeasible");
  if (!result.is_proven && !status.starts_with("Stopped"))
    return Error{ErrorCode::kInternal, fmt::format("cbc reports '{}'", printable(status))};
  result.has_solution = !says("nfeasible") && !says("no integer solution");
  if (result.has_solution && result.is_proven) result.bound = std::strtod(status.c_str() + status.rfind(' '), nullptr);
  while (result.has_solution && std::getline(lines, line)) {
    std::istringstream words(line.starts_with("**") ? line.substr(2) : line);
    std::string index, name;
    if (double value = 0; words >> index >> name >> value) result.values[name] = value;
  }
  return {};
}

struct CbcRun {
  bool timed_out = false;
  bool is_infeasible = false;
  double bound = -HUGE_VAL;
  std::string failure = {};  // how the process ended, if not well
};

// An empty `output` writes no solution.
Result<CbcRun> run_cbc(const std::string& input, const std::string& output, double seconds, const CancelToken& cancel) {
  // Without preprocessing, the bound that it prints is one of this programme.
  std::vector<std::string> words{"cbc", input, "seconds", fmt::format("{}", seconds), "preprocess", "off", "solve"};
  if (!output.empty()) words.insert(words.end(), {"solution", output});
  auto process = Process::start({.words = std::move(words), .pipe_output = true, .input = ""});
  if (!process && process.error().code == ErrorCode::kNotFound)
    return Error{ErrorCode::kUnsupported, "the exact method needs the program cbc: install the package coinor-cbc"};
  if (!process) return process.error();
  // It looks at its clock only between steps, and a busy machine gives it less than one processor.
  const SteadyTime deadline =
      std::chrono::steady_clock::now() + std::chrono::seconds(static_cast<std::int64_t>(4 * seconds) + 10);
  CbcRun run;
  constexpr std::string_view kBound = "Lower bound:";
  auto line = process->read_line(deadline, cancel);
  for (; line; line = process->read_line(deadline, cancel)) {
    // It prints three decimals.
    if (line->starts_with(kBound)) run.bound = std::strtod(line->c_str() + kBound.size(), nullptr) - 1e-3;
    if (line->starts_with("Problem is infeasible")) run.is_infeasible = true;
  }
  if (line.error().code == ErrorCode::kDeadlineExceeded) return CbcRun{.timed_out = true};
  if (line.error().code == ErrorCode::kCancelled) return line.error();
  if (const auto end = process->wait(deadline); !end || !end->good()) run.failure = end ? to_string(*end) : "it did not exit";
  return run;
}

}  // namespace

void Programme::require(const Terms& terms, std::string_view relation, double bound) {
  if (const std::string text = lp_terms(terms); !text.empty()) constraints_ += fmt::format("{} {} {}\n", text, relation, bound);
}

std::string Programme::text() const {
  const std::string objective = lp_terms(objective_);
  return fmt::format("Minimize\n objective:\n{}Subject To\n{}Binaries\n {}\nEnd\n",
                     objective.empty() ? " 0 " + binaries_.front() + "\n" : objective, constraints_, fmt::join(binaries_, "\n "));
}

Result<CbcResult> solve_with_cbc(const Programme& programme, double seconds, const CancelToken& cancel) {
  TIDELINE_TRY(const TempFolder folder, TempFolder::make("tideline-cbc"));
  const std::string input = folder.path() + "/programme.lp", output = folder.path() + "/solution.txt";
  TIDELINE_CHECK_OK(write_file_atomic(input, programme.text()));
  TIDELINE_TRY(const CbcRun run, run_cbc(input, output, seconds, cancel));
  if (run.timed_out) return CbcResult{};
  if (const auto text = read_file(output, kSolutionBytesMax); run.failure.empty() && text) {
    CbcResult result{.bound = run.bound};
    TIDELINE_CHECK_OK(read_solution(*text, result));
    return result;
  }
  // If its bounds alone prove infeasibility, CBC 2.10 crashes while it writes the solution, and its log is lost.
  TIDELINE_TRY(const CbcRun log_only, run_cbc(input, "", seconds, cancel));
  if (log_only.is_infeasible) return CbcResult{.is_proven = true};
  return Error{ErrorCode::kInternal,
               fmt::format("cbc gave no solution ({})", run.failure.empty() ? "it wrote no file" : run.failure)};
}

}  // namespace tideline::placement
