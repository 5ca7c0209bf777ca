// What a person or a script asks of a coordinator: one line of JSON there, one line back, over a socket of the coordinator's own
// that only its user can open. Strict and bounded: an unknown command or key is an error that names it.
//
//   {"command": "submit", "task": {"name": "door", "model": "digits", "source": "cam1", "rate": "5/s", "deadline": "200ms"},
//    "moves": 2, "evictions": 0}
//   {"command": "remove", "name": "door"}      {"command": "status"}      {"command": "down"}      {"command": "flush"}
//   {"command": "reload", "file": "/srv/site/fleet.yaml"}
//   {"command": "reload", "file": "/srv/site/fleet.yaml", "stage": ".edit-staged-Xw3r9a", "tasks": ["door"]}
//
// The answer is {"ok": true, "protocol": 2, "result": ..} or {"ok": false, "protocol": 2, "code": N, "message": "..",
// "error": ..}, with the codes of core/base/result.h. A request may state its "protocol" too, and is refused for another one.
// Pure functions; thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline::fleet {

enum class ControlCommand : std::uint8_t { kStatus, kSubmit, kRemove, kDown, kReload, kFlush };

struct ControlRequest {
  ControlCommand command = ControlCommand::kStatus;
  std::string task;                         // of submit: the task's keys, as fleet.yaml has them, as JSON
  std::optional<std::uint32_t> moves = {};  // nothing: as many as the policy needs
  std::uint32_t evictions = 0;
  std::string name;                     // of remove
  std::string file = {};                // of reload: the fleet file that the caller means
  std::string stage = {};               // of reload: an edit to check and commit first (control/site/folder_edit.h)
  std::vector<std::string> tasks = {};  // that this edit adds or changes
  std::string sensor = {};              // of remove: only this sensor of the task is forgotten
  bool operator==(const ControlRequest&) const = default;
};

// kInvalidArgument for lines over limits::kControlLineBytesMax, and for all that write_control() does not write but for spaces.
Result<ControlRequest> parse_control(std::string_view line);
// Without the end of the line.
std::string write_control(const ControlRequest& request);

// `result`: JSON.
std::string write_answer(const Result<std::string>& result);
// The result as JSON, or the coordinator's error. kUnsupported with kOtherVersion: a coordinator runs, but has done nothing.
Result<std::string> parse_answer(std::string_view line);

}  // namespace tideline::fleet
