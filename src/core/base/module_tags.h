// Messages begin with the tag of the module that wrote them, such as "[peer] ". Released callers read some of these tags, so they
// stay on the wire. Users do not see them: everything that shows a message passes it through without_tags(). It is pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace tideline {

// Removes the known tags wherever they begin a word. Other text in brackets stays. `text` may be a JSON document of messages, but
// must not hold a model's results, which could contain the same words.
std::string without_tags(std::string_view text);
std::vector<std::string> without_tags(std::vector<std::string> messages);

}  // namespace tideline
