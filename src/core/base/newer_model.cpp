#include "core/base/newer_model.h"

#include <array>

#include <fmt/format.h>

namespace tideline {
namespace {

struct VersionRefusal {
  std::string_view kind;
  std::string_view start;
  std::string_view before_found;
  std::string_view before_limit;
};

constexpr auto kVersionRefusals = std::to_array<VersionRefusal>({
    {"IR version", "Unsupported model IR version", "IR version: ", "max supported IR version: "},
    {"opset", "ONNX Runtime only *guarantees* support", "Opset ", "is till opset "},
});

std::string_view digits_after(std::string_view text, std::string_view marker) {
  const std::size_t at = text.find(marker);
  if (at == std::string_view::npos) return {};
  text.remove_prefix(at + marker.size());
  return text.substr(0, text.find_first_not_of("0123456789"));
}

}  // namespace

std::optional<std::string> explain_newer_model(std::string_view text) {
  for (const VersionRefusal& refusal : kVersionRefusals) {
    const std::size_t at = text.find(refusal.start);
    if (at == std::string_view::npos) continue;
    const std::string_view found = digits_after(text.substr(at), refusal.before_found);
    if (found.empty()) continue;
    // Released nodes cut a long message off before the limit.
    const std::string_view limit = digits_after(text.substr(at), refusal.before_limit);
    return fmt::format(
        "{}ONNX Runtime is too old for {} {}: update Tideline on that machine, or export the model with {}", text.substr(0, at),
        refusal.kind, found,
        limit.empty() ? fmt::format("an earlier {}", refusal.kind) : fmt::format("{} {} or earlier", refusal.kind, limit));
  }
  return std::nullopt;
}

}  // namespace tideline
