#include "net/client/absent.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/error_kinds.h"
#include "core/base/text.h"

namespace tideline {

wire::Absent absent_node(std::string node, const Error& error) {
  const std::string why = with_fix({error.code, cause_of(error)}, error.fix).message;
  return {.node = std::move(node), .code = error.code, .message = printable(why, wire::kAbsentMessageMax)};
}

Error nobody_answers(const std::vector<wire::Absent>& absent) {
  std::vector<std::string> lines;
  for (auto one = absent.begin(); one != absent.end();) {
    const auto other = std::find_if(one, absent.end(), [&](const auto& next) { return next.message != one->message; });
    std::vector<std::string> names;
    for (auto same = one; same != other; ++same) names.push_back(same->node);
    lines.push_back(fmt::format("{}: {}", fmt::join(names, ", "), one->message));
    one = other;
  }
  // A dead node says nothing; a camera that is away may come back.
  const auto last = std::find_if(absent.begin(), absent.end(), [](const wire::Absent& one) {
    return one.code == ErrorCode::kInvalidArgument || one.code == ErrorCode::kUnsupported || is_denial(one.code);
  });
  const bool is_for_ever = last != absent.end() && std::none_of(absent.begin(), absent.end(), [](const wire::Absent& one) {
                             return one.code == ErrorCode::kOverloaded;
                           });
  return {is_for_ever ? last->code : ErrorCode::kDisconnected, fmt::format("no node responded: {}", fmt::join(lines, "; "))};
}

}  // namespace tideline
