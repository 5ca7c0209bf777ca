// Files as people and their tools save them, seen before the reader of their format. Stateless; thread-safe.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline {

// What a file's bytes say that it is, with a remedy where there is one: "a Git LFS pointer: run `git lfs pull`". Empty for text
// and for what nobody hands in by mistake. For the message of a reader that cannot use the bytes.
std::string_view known_content(std::string_view bytes);
// "; it is a web page: ..." or nothing, for the end of such a message.
std::string mistaken_for(std::string_view bytes);

// The text of a file in UTF-8, without a byte order mark, its lines ended with "\n". UTF-16 is converted if it has its
// mark. Bytes that are no UTF-8 stay: the reader of the format names their place. kInvalidArgument for what is no text.
//
// The answer lies in `bytes` or, when something had to be changed, in `storage`.
Result<std::string_view> text_of(std::string_view bytes, std::string_view name, std::string& storage);

}  // namespace tideline
