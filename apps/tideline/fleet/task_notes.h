// The notes of a fleet's tasks as text: each note once, with the tasks that have it.
#pragma once

#include <map>
#include <string>
#include <vector>

namespace tideline::app {

class TaskNotes {
 public:
  void add(const std::string& task, const std::vector<std::string>& notes);
  // "door, yard: NOTE"
  std::vector<std::string> lines() const;
  // On standard output, after an empty line; nothing without notes.
  void print() const;

 private:
  std::map<std::string, std::vector<std::string>> tasks_;  // by note
};

}  // namespace tideline::app
