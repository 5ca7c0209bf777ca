#include "core/base/name.h"

#include <algorithm>

#include "core/base/limits.h"

namespace tideline {
namespace {

bool is_letter_or_digit(char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9'); }

bool is_name_of(std::string_view text, std::size_t bytes_max) {
  return !text.empty() && text.size() <= bytes_max &&
         std::all_of(text.begin(), text.end(), [](char c) { return is_letter_or_digit(c) || c == '.' || c == '_' || c == '-'; });
}

}  // namespace

bool is_name(std::string_view text) { return is_node_name(text) && is_letter_or_digit(text.front()); }

bool is_node_name(std::string_view text) { return is_name_of(text, limits::kNodeNameBytesMax); }
bool is_cluster_name(std::string_view text) { return is_name_of(text, kClusterNameBytesMax); }

std::string file_name_of_node(std::string_view name) {
  return name.starts_with('.') ? "%2E" + std::string(name.substr(1)) : std::string(name);
}

}  // namespace tideline
