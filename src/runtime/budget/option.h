// Option: how a result was computed. Events, plans and messages carry its name, such as "int8+h264:qp24+follow". A value.
#pragma once

#include <compare>
#include <string>
#include <string_view>

namespace tideline::budget {

struct Option {
  std::string variant = {};  // empty: the original model
  std::string codec = {};    // of its images; empty: none
  bool follows = false;

  // Safe for any text.
  static Option named(std::string_view name);
  std::string name() const;

  bool is_exact() const { return variant.empty() && codec.empty() && !follows; }
  bool is_video() const;
  bool has_quantiser() const;
  Option with_following(bool is_on) const { return {variant, codec, is_on}; }
  auto operator<=>(const Option&) const = default;
};

}  // namespace tideline::budget
