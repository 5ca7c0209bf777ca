#include "cli/hidden_arguments.h"

#include <algorithm>
#include <string_view>

namespace tideline::app {
namespace {

// A secret may be anywhere in an address: in its login, its query or its path. Maps and commands may contain one.
std::string listed_argument(const std::string& word) {
  if (word.find("://") == std::string::npos && word.find_first_of("@?{ ") == std::string::npos) return word;
  const std::size_t name_end = word.find_first_of("=:/@?{ ");
  const std::string name = word[name_end] == '=' ? word.substr(0, name_end + 1) : "";
  return (name + "***").substr(0, word.size());
}

}  // namespace

HiddenArguments::HiddenArguments(int argc, char** argv) : words_(argv, argv + argc) {
  for (std::string& word : words_) pointers_.push_back(word.data());
  pointers_.push_back(nullptr);
  // The kernel puts the words one behind the other. They close up, so that no gap shows the length of one.
  for (int first = 1, last = 1; first < argc; first = ++last) {
    const auto end_of = [&](int i) { return argv[i] + words_[static_cast<std::size_t>(i)].size() + 1; };
    while (last + 1 < argc && argv[last + 1] == end_of(last)) ++last;
    std::string listed;
    for (int i = first; i <= last; ++i) listed += listed_argument(words_[static_cast<std::size_t>(i)]) + '\0';
    std::fill(std::ranges::copy(listed, argv[first]).out, end_of(last), '\0');
  }
}

}  // namespace tideline::app
