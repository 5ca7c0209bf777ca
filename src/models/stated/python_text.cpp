#include "models/stated/python_text.h"

namespace tideline {

std::string python_as_yaml(std::string_view text) {
  std::string yaml;
  char quote = 0;     // of the string that is open
  char before = ' ';  // the last character outside of strings that is no space
  for (std::size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (quote == 0) {
      const bool opens = (c == '\'' || c == '"') && std::string_view("{[,:").find(before) != std::string_view::npos;
      if (opens) quote = c;
      if (c != ' ') before = c;
      yaml += opens ? '"' : c;
    } else if (c == '\\' && i + 1 < text.size()) {
      if (text[++i] != '\'') yaml += '\\';
      yaml += text[i];
    } else if (c == quote) {
      quote = 0;
      yaml += '"';
    } else {
      if (c == '"') yaml += '\\';
      yaml += c;
    }
  }
  return yaml;
}

}  // namespace tideline
