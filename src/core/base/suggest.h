// What to write instead of a word that nobody knows: the end of an error's sentence. Pure.
//
//   yaml.error(fmt::format("no node is named '{}'{}", printable(text), instead_of(text, names)));
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace tideline {

// "; did you mean 'camera'?" for the nearest candidate; where none is near "; there are camera, gateway, server", as many as a
// sentence holds; nothing without candidates.
std::string instead_of(std::string_view word, std::span<const std::string_view> candidates);

// Whether one slip of the finger makes `word` of `meant`: a letter too much, too few or wrong, two neighbours exchanged, or
// letters in the other case.
bool is_slip_of(std::string_view word, std::string_view meant);

// "; a typographic dash stands here: type -" for the first character in `text` that looks like plain typing and is not, as word
// processors and web pages write it; nothing without one.
std::string odd_typing(std::string_view text);

// The same for a text that should be a number and is none: "; write a decimal point: 1.5".
std::string instead_of_number(std::string_view text);

}  // namespace tideline
