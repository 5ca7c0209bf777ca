// JsonReader: a pull parser for inference requests. A request may hold millions of numbers, which go straight into a tensor. A
// document tree, as parse_json() builds it, would take eight times the body's memory and longer than most models run.
//
// A cheap value: a copy resumes at the same position. Errors are kInvalidArgument and give the byte offset.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline::kserve {

class JsonReader {
 public:
  // `text` must outlive the reader.
  explicit JsonReader(std::string_view text) : text_(text) {}

  // The next character that is not white space; 0 at the end.
  char peek() {
    while (at_ < text_.size() && (text_[at_] == ' ' || text_[at_] == '\n' || text_[at_] == '\r' || text_[at_] == '\t')) ++at_;
    return at_ < text_.size() ? text_[at_] : '\0';
  }
  // Consumes `expected` if it is next.
  bool take(char expected) {
    if (peek() != expected) return false;
    ++at_;
    return true;
  }
  // A number or a literal such as true, unchecked; empty if something else is next.
  std::string_view token();
  bool take_null();
  Result<std::string> string();
  Result<bool> boolean();
  Result<std::int64_t> integer();
  // The callbacks read or skip one value each.
  Status object(const std::function<Status(const std::string& key)>& member);
  Status array(const std::function<Status()>& element);
  Status skip() { return skip_at_depth(0); }

  std::size_t remaining() const { return text_.size() - at_; }
  Error expected(std::string_view what) const;

 private:
  Status skip_at_depth(std::size_t depth);

  std::string_view text_;
  std::size_t at_ = 0;
};

}  // namespace tideline::kserve
