// Reference: a model on the hub, written hf:OWNER/NAME[/FILE][@REVISION]. A value; pure functions.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"
#include "models/model/hub_layout.h"

namespace tideline::hub {

struct Reference {
  std::string owner = {};
  std::string name = {};
  std::string file = {};      // in the repository; empty: the obvious one
  std::string revision = {};  // a branch, a tag or a commit; empty: not given

  std::string repository() const { return owner + "/" + name; }
  bool operator==(const Reference&) const = default;
};

// A local file with such a name is written ./hf:NAME.
inline bool is_reference(std::string_view model) { return model.starts_with(kHubPrefix); }
// kInvalidArgument shows the syntax. Owner, name and file of the result are safe as parts of a path.
Result<Reference> parse_reference(std::string_view text);
std::string to_string(const Reference& reference);

// A relative path that stays inside its folder, without empty, "." or ".." components, backslashes or control characters.
bool is_safe_path(std::string_view path);
// Exactly `digits` lower-case hexadecimal digits.
bool is_hex(std::string_view text, std::size_t digits);
inline bool is_commit(std::string_view revision) { return is_hex(revision, 40); }

}  // namespace tideline::hub
