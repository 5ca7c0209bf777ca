// ResultFormat: everything that is needed to turn a result that a node has stored into an event. The coordinator saves it with
// each stream, so that results are read with the model that computed them, whatever the files say by then. Pure functions.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "models/load/load.h"
#include "net/client/client.h"
#include "net/wire/stream_messages.h"

namespace tideline::fleet {

struct ResultFormat {
  std::string model;  // its SHA-256
  // The outputs by StreamAnswer::ending, without shapes: the number of boxes, for one, differs from result to result.
  struct Output {
    std::string name;
    DType dtype = DType::kUndefined;
    bool operator==(const Output&) const = default;
  };
  std::vector<std::vector<Output>> endings;
  std::vector<std::string> exits;     // their names, by ending - 1
  std::vector<std::string> gates;     // their names: results refer to them by position
  std::optional<InputSection> input;  // none: coordinates are those of the model's input
  std::vector<OutputStep> steps;
  std::vector<std::string> labels;
  // For text boxes, which are scaled from one to the other: the model's input and its map.
  std::vector<std::int64_t> input_shape, map_shape;
  bool with_pictures = false;  // results have their whole frame, and not only its size
  // Of a group. Its results are the scores of an exit, to which `steps` are still to be applied.
  std::vector<std::string> devices;
  std::vector<bool> is_probability;  // by ending
  bool operator==(const ResultFormat&) const = default;
};

// Of the whole model and its exits.
ResultFormat result_format_of(const LoadedModel& loaded);

// One line of JSON, and back. kInvalidArgument for anything else.
std::string write_result_format(const ResultFormat& format);
Result<ResultFormat> parse_result_format(std::string_view text);

// A model that cannot run, with the parts that event_of() reads.
Result<LoadedModel> stand_in_model(const ResultFormat& format);

// `payload`: of this result, whose frame follows its tensors. kCorrupt when it does not have that format.
// REQUIRES: answer.failed == 0.
Result<RunAnswer> read_stored_result(const wire::StreamAnswer& answer, std::span<const std::byte> payload,
                                     const ResultFormat& format);
// The model's inputs as far as events need them: the frame or its header.
std::vector<Tensor> inputs_of_result(const wire::StreamAnswer& answer, std::span<const std::byte> payload,
                                     const LoadedModel& loaded);
// The event's id, which is the same each time that the result is fetched.
std::string event_id_of(std::uint64_t run, const wire::StreamAnswer& answer);

}  // namespace tideline::fleet
