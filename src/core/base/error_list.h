// ErrorList: the independent errors of one file or command line, reported together. A value.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline {

class ErrorList {
 public:
  // Between two messages. The command line begins a new line there.
  static constexpr std::string_view kSeparator = "; also: ";

  // Returns whether `result` has a value.
  template <class T>
  bool add(const Result<T>& result) {
    if (!result) add(result.error());
    return result.has_value();
  }
  void add(const Error& error) {
    if (count_++ == 0)
      all_ = error;
    else if (count_ <= kShownMax)
      append(all_, error.message);
  }

  // With the fields of the first error.
  Status status() const {
    if (count_ == 0) return {};
    Error all = all_;
    if (count_ > kShownMax) append(all, std::to_string(count_ - kShownMax) + " more");
    return all;
  }

 private:
  static void append(Error& all, std::string_view text) {
    all.message.append(kSeparator).append(text);
    if (!all.cause.empty()) all.cause.append(kSeparator).append(text);
  }

  static constexpr std::size_t kShownMax = 8;
  Error all_;
  std::size_t count_ = 0;
};

}  // namespace tideline
