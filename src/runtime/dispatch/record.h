// The text in which a dispatcher records its inputs (docs/internals/dispatch.md#recording-and-replay). Each call is one line: its
// name and its arguments, separated by spaces. Numbers are exact, so a replay takes the same decisions. Pure.
#pragma once

#include <iterator>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>

#include <fmt/format.h>

#include "runtime/dispatch/dispatcher.h"

namespace tideline::dispatch {

// The members of an argument, in their recorded order. `T` is const for writing.
template <typename T>
auto fields(T& of) {
  using Type = std::remove_const_t<T>;
  if constexpr (std::is_same_v<Type, Contract>)
    return std::tie(of.priority, of.guaranteed_hz, of.deadline, of.may_drop, of.period, of.may_duplicate, of.group, of.video);
  else if constexpr (std::is_same_v<Type, VideoLevels>)
    return std::tie(of.lower, of.income);
  else if constexpr (std::is_same_v<Type, VideoLevels::Level>)
    return std::tie(of.quantiser, of.extra_loss);
  else if constexpr (std::is_same_v<Type, RouteOffer>)
    return std::tie(of.id, of.terms);
  else if constexpr (std::is_same_v<Type, RouteTerms>)
    return std::tie(of.latency, of.engine, of.workers, of.engine_time, of.link, of.link_time, of.share, of.rate_max_hz,
                    of.is_last_resort, of.option, of.cuts);
  else if constexpr (std::is_same_v<Type, RouteCuts>)
    return std::tie(of.workers, of.planned, of.others, of.installs_ahead);
  else if constexpr (std::is_same_v<Type, CutTerms>)
    return std::tie(of.blocks, of.latency, of.gateway_time, of.link_time, of.server_time);
  else if constexpr (std::is_same_v<Type, CutTimes>)
    return std::tie(of.gateway_wait, of.gateway, of.server_wait, of.server, of.server_load);
  else if constexpr (std::is_same_v<Type, Submission>)
    return std::tie(of.arrived, of.forced_at, of.is_ordered, of.preferred, of.is_replaceable, of.timeout_at);
  else if constexpr (std::is_same_v<Type, Ending>)
    return std::tie(of.kind, of.engine_time, of.cut_times, of.was_shed);
  else
    return std::tie(of.first, of.second);
}

// A list or an optional value begins with its length. Text begins with an apostrophe, and is percent-encoded.
template <typename T>
void append_field(std::string& line, const T& value) {
  if constexpr (std::is_arithmetic_v<T>) {
    fmt::format_to(std::back_inserter(line), " {}", +value);
  } else if constexpr (std::is_enum_v<T>) {
    append_field(line, static_cast<int>(value));
  } else if constexpr (std::is_same_v<T, Millis>) {
    append_field(line, value.count());
  } else if constexpr (std::is_same_v<T, std::string>) {
    line += " '";
    for (const char c : value)
      line += c > '%' && c <= '~' && c != '\\' ? std::string(1, c) : fmt::format("%{:02x}", static_cast<unsigned char>(c));
  } else if constexpr (requires { value.has_value(); }) {
    append_field(line, value.has_value());
    if (value) append_field(line, *value);
  } else if constexpr (requires { value.size(); }) {
    append_field(line, value.size());
    for (const auto& element : value) append_field(line, element);
  } else {
    std::apply([&](const auto&... member) { (append_field(line, member), ...); }, fields(value));
  }
}

template <typename... Arguments>
void record_call(const Recorder& recorder, std::string_view name, const Arguments&... arguments) {
  if (!recorder) return;
  std::string line(name);
  (append_field(line, arguments), ...);
  recorder(line);
}

}  // namespace tideline::dispatch
