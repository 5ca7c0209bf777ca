#include "node/daemon/private_memory.h"

#include <fmt/format.h>

namespace tideline {

Result<std::shared_ptr<void>> reserve_private(const std::shared_ptr<MemoryBudget>& budget, Bytes bytes) {
  if (!budget) return std::shared_ptr<void>();
  if (!budget->take(bytes))
    return Error{ErrorCode::kOverloaded,
                 fmt::format("private inference needs {} more, and {} of {} are in use (--memory)", format_bytes(bytes),
                             format_bytes(budget->taken()), format_bytes(budget->limit()))};
  return std::shared_ptr<void>(budget.get(), [budget, bytes](void*) { budget->give_back(bytes); });
}

Status check_private_fits(const std::shared_ptr<MemoryBudget>& budget, Bytes bytes) {
  if (!budget || bytes <= budget->limit()) return {};
  return Error{ErrorCode::kOverloaded, fmt::format("private inference needs {} for this model, and --memory is {}",
                                                   format_bytes(bytes), format_bytes(budget->limit()))};
}

}  // namespace tideline
