#include "models/hub/reference.h"

#include <algorithm>
#include <vector>

#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "core/base/text.h"

namespace tideline::hub {
namespace {

// The hub's own limit.
constexpr std::size_t kRepositoryNameBytesMax = 96;
// What file systems hold, with room for the cache's own folders.
constexpr std::size_t kComponentBytesMax = 255;
constexpr std::size_t kPathBytesMax = 1024;

bool is_repository_name(std::string_view text) {
  constexpr std::string_view kAllowed = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-";
  return !text.empty() && text.size() <= kRepositoryNameBytesMax && text.front() != '.' &&
         text.find_first_not_of(kAllowed) == std::string_view::npos;
}

}  // namespace

bool is_safe_path(std::string_view path) {
  const auto is_forbidden = [](char each) { return static_cast<unsigned char>(each) < ' ' || each == '\x7f' || each == '\\'; };
  if (path.empty() || path.size() > kPathBytesMax || path.ends_with('/') || !is_utf8(path)) return false;
  return std::ranges::none_of(path, is_forbidden) && std::ranges::none_of(split(path, '/'), [](const std::string& part) {
           return part.empty() || part == "." || part == ".." || part.size() > kComponentBytesMax;
         });
}

bool is_hex(std::string_view text, std::size_t digits) {
  return text.size() == digits && text.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

Result<Reference> parse_reference(std::string_view text) {
  const Error malformed{ErrorCode::kInvalidArgument,
                        fmt::format("expected a model of the hub as hf:OWNER/NAME[/FILE][@REVISION], found '{}'",
                                    text.find("://") == std::string_view::npos ? printable(text, 200) : shown_value(text, 200))};
  if (!is_reference(text)) return malformed;
  text.remove_prefix(kHubPrefix.size());
  Reference reference;
  if (const std::size_t at = text.rfind('@'); at != std::string_view::npos) {
    reference.revision = text.substr(at + 1);
    // The second is NAME@REVISION/FILE.
    if (!is_safe_path(reference.revision) || reference.revision.ends_with(".onnx")) return malformed;
    text = text.substr(0, at);
  }
  if (!is_safe_path(text)) return malformed;
  const std::vector<std::string> parts = split(text, '/');
  if (parts.size() < 2 || !is_repository_name(parts[0]) || !is_repository_name(parts[1])) return malformed;
  reference.owner = parts[0];
  reference.name = parts[1];
  if (parts.size() > 2) reference.file = text.substr(reference.repository().size() + 1);
  return reference;
}

std::string to_string(const Reference& reference) {
  return fmt::format("{}{}{}{}{}{}", kHubPrefix, reference.repository(), reference.file.empty() ? "" : "/", reference.file,
                     reference.revision.empty() ? "" : "@", reference.revision);
}

}  // namespace tideline::hub
