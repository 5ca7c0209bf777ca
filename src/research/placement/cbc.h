// Integer programmes, solved by the program `cbc` of COIN-OR. It runs as a process, so that nodes and gateways need neither it
// nor the Fortran libraries that it links.
#pragma once

#include <cmath>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"

namespace tideline::placement {

// To be minimised. Variables are not negative, and their names are letters, digits and '_'.
class Programme {
 public:
  using Terms = std::map<std::string, double>;
  void add_cost(const std::string& variable, double cost) { objective_[variable] += cost; }
  // `relation`: "<=", ">=" or "=". REQUIRES: without terms, the constraint holds.
  void require(const Terms& terms, std::string_view relation, double bound);
  void add_binary(const std::string& variable) { binaries_.push_back(variable); }
  // In the LP file format. REQUIRES: there is a binary variable.
  std::string text() const;

 private:
  Terms objective_;
  std::string constraints_;
  std::vector<std::string> binaries_;
};

struct CbcResult {
  bool is_proven = false;  // the solution is optimal, or there is none
  bool has_solution = false;
  double bound = -HUGE_VAL;  // on the objective
  Programme::Terms values = {};
  bool is_set(const std::string& variable) const { return values.contains(variable) && values.at(variable) > 0.5; }
};

// `seconds` of processor time. kUnsupported if cbc is not installed; kCancelled.
Result<CbcResult> solve_with_cbc(const Programme& programme, double seconds, const CancelToken& cancel);

}  // namespace tideline::placement
