// The last of the precompiled headers. It uses the templates that most sources use, so that the compiler instantiates them once.
// Nothing calls these functions, and no code is generated for them.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

namespace tideline::precompiled {

template <typename T>
void use_containers(T value) {
  std::vector<T> list{value};
  std::vector<T> other(list.size(), value);
  list = other;
  other = std::vector<T>(list.begin(), list.end());
  list.reserve(1);
  list.resize(1);
  list.assign(1, value);
  list.push_back(value);
  list.push_back(T{});
  list.insert(list.end(), other.begin(), other.end());
  list.erase(list.begin(), list.end());
  std::optional<T> maybe = value;
  std::optional<T> copy = maybe;
  maybe = copy;
  copy = T{};
  std::map<std::string, T> by_name;
  by_name[""] = by_name.at("");
  by_name = std::map<std::string, T>(by_name);
  std::set<T> unique{value};
  unique.insert(value);
}

template <typename Json, typename T>
void use_json_value(T value) {
  Json json = {{"a", value}, {"b", std::as_const(value)}, {"c", T{}}};
  json["a"] = json.value("a", json.template get<T>());
}

template <typename Json, typename... Types>
void use_json() {
  const std::string text;
  Json json = Json::parse(text);
  json[text] = Json::parse(std::string_view(text));
  json.push_back(Json::array({json.dump(), json.contains("a"), json.at("a") == *json.find(text), Json::object(), nullptr}));
  for (const auto& item : std::as_const(json).items()) json[item.key()] = item.value();
  (use_json_value<Json>(Types{}), ...);
}

template <typename... Types>
void use_all() {
  (use_containers(Types{}), ...);
  static_cast<void>(fmt::format("{}", Types{}..., std::string_view(), "", true, ' '));
  use_json<nlohmann::json, bool, Types..., std::vector<Types>...>();
  use_json<nlohmann::ordered_json, bool, Types..., std::vector<Types>...>();
}

inline void instantiate() {
  use_all<int, std::int64_t, std::uint8_t, std::uint32_t, std::uint64_t, float, double, std::string>();
}

}  // namespace tideline::precompiled
