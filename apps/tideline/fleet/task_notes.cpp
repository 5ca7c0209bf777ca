#include "task_notes.h"

#include <algorithm>
#include <span>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"

namespace tideline::app {

void TaskNotes::add(const std::string& task, const std::vector<std::string>& notes) {
  for (const std::string& note : notes) tasks_[note].push_back(task);
}

std::vector<std::string> TaskNotes::lines() const {
  constexpr std::size_t kNamesMax = 3;
  constexpr std::size_t kNoteBytesMax = 600;
  std::vector<std::string> all;
  for (const auto& [note, tasks] : tasks_) {
    const auto named = std::span(tasks).first(std::min(tasks.size(), kNamesMax));
    const std::string more = named.size() < tasks.size() ? fmt::format(" and {} more", tasks.size() - named.size()) : "";
    all.push_back(fmt::format("{}{}: {}", fmt::join(named, ", "), more, printable(note, kNoteBytesMax)));
  }
  return all;
}

void TaskNotes::print() const {
  if (!tasks_.empty()) fmt::print("\nnote: {}\n", fmt::join(lines(), "\nnote: "));
}

}  // namespace tideline::app
