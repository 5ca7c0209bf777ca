// TensorFlow's label maps.
#include <algorithm>

#include "models/output/label_table.h"
#include "models/output/label_text.h"

namespace tideline {
namespace {

using label_text::class_number;
using label_text::unquoted;

// Words and the signs { } : of a label map; a text in quotes is one word.
class Words {
 public:
  explicit Words(std::string_view text) : text_(text) {}
  // Empty at the end.
  std::string_view next() {
    constexpr std::string_view kSigns = "{}:";
    do {
      at_ = text_.find_first_not_of(" \t\n,;", at_);
      if (at_ == std::string_view::npos) return end();
      if (text_[at_] == '#') at_ = std::min(text_.find('\n', at_), text_.size());
    } while (at_ < text_.size() && text_[at_] == '\n');
    if (at_ == text_.size()) return end();
    const std::size_t start = at_;
    const char first = text_[at_];
    if (first == '"' || first == '\'') {
      const std::size_t last = text_.find(first, at_ + 1);
      if (last == std::string_view::npos) return end();
      at_ = last + 1;
    } else {
      at_ =
          kSigns.find(first) != std::string_view::npos ? at_ + 1 : std::min(text_.find_first_of(" \t\n,;{}:", at_), text_.size());
    }
    return text_.substr(start, at_ - start);
  }
  // Of the last word, from 1.
  std::size_t line() {
    const std::string_view passed = text_.substr(counted_, at_ - counted_);
    counted_ = at_;
    return line_ += static_cast<std::size_t>(std::count(passed.begin(), passed.end(), '\n'));
  }

 private:
  std::string_view end() {
    at_ = text_.size();
    return "";
  }
  std::string_view text_;
  std::size_t at_ = 0;
  std::size_t counted_ = 0;
  std::size_t line_ = 1;
};

}  // namespace

std::optional<std::vector<NamedClass>> classes_of_items(std::string_view text) {
  Words words(text);
  std::vector<NamedClass> classes;
  for (std::string_view word = words.next(); !word.empty(); word = words.next()) {
    if (word != "item") return std::nullopt;
    word = words.next();
    if (word == ":") word = words.next();
    if (word != "{") return std::nullopt;
    NamedClass item{.number = {}, .name = {}, .line = words.line()};
    bool is_for_people = false;
    for (int depth = 1; depth > 0;) {
      const std::string_view key = words.next();
      if (key.empty()) return std::nullopt;
      if (key == "{") ++depth;
      if (key == "}") --depth;
      if (depth != 1 || (key != "id" && key != "name" && key != "display_name")) continue;
      if (words.next() != ":") return std::nullopt;
      const std::string_view value = unquoted(words.next());
      if (key == "id") {
        item.number = class_number(value);
        if (!item.number) return std::nullopt;
      } else if (key == "display_name" || !is_for_people) {
        item.name = std::string(value);
        is_for_people = key == "display_name";
      }
    }
    classes.push_back(std::move(item));
  }
  if (classes.empty()) return std::nullopt;
  return classes;
}

}  // namespace tideline
