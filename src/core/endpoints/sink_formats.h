// The formats of a `post` sink, by the names that files and labels have for them.
#pragma once

#include <algorithm>
#include <array>
#include <string_view>

#include "core/endpoints/answer_sink.h"

namespace tideline::answers {

struct SinkFormat {
  AnswerSink::Format format;
  std::string_view name;
  bool takes_picture;
};
inline constexpr auto kSinkFormats = std::to_array<SinkFormat>({{AnswerSink::Format::kJson, "json", true},
                                                                {AnswerSink::Format::kNtfy, "ntfy", true},
                                                                {AnswerSink::Format::kChat, "chat", false}});

inline std::string_view format_name(const AnswerSink& sink) {
  return std::ranges::find(kSinkFormats, sink.format, &SinkFormat::format)->name;
}

}  // namespace tideline::answers
