// Everything about a model that is known before it has run. Thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "models/model/file_facts.h"
#include "models/model/model.h"
#include "models/model/own_label.h"
#include "models/stated/hub_files.h"

namespace tideline {

// What the file says of one of its outputs.
struct DeclaredOutput {
  TensorSpec spec;    // with kUnknownDim where the file leaves a dimension open
  std::string maker;  // the type of the op that makes it

  // Whether its name contains one of these lower-case words, in any case.
  bool is_named(std::initializer_list<std::string_view> words) const;
  // By its name: hidden states, an embedding.
  bool has_features() const;
};

struct Clues {
  std::string file;   // without its folder; only for messages
  std::string words;  // in small letters, where families of models are looked for: what the contents of its files call the model
  FileFacts facts;
  HubFiles hub;           // empty where the files are another model's
  std::string hub_doubt;  // in what they contradict the model, where they are used nevertheless
  // The input that takes a picture; none: the model takes other numbers.
  std::optional<TensorSpec> picture;
  ImageLayout layout = ImageLayout::kNchw;
  bool is_layout_sure = true;
  std::uint32_t channels = 3;
  std::uint32_t width = 0;  // 0: open
  std::uint32_t height = 0;
  std::optional<FollowSize> follow;           // the makers' sizes follow the picture, and the model's can
  std::optional<InputArithmetic> arithmetic;  // that the model does with the picture first
  std::vector<std::string> labels;
  std::string labels_from;                 // "`names` in the file"
  bool has_own_labels = false;             // they are in the model's file
  std::vector<TensorSpec> known_inputs;    // beside the picture: those with a known_constant()
  std::vector<TensorSpec> unknown_inputs;  // the others that affect an output
  bool takes_readings = false;             // a series or a table: its outputs are classes only on evidence
  bool has_time_axis = false;              // the first input has more dimensions than a batch of rows
  std::int64_t compressed_width = 0;       // of such rows, if a narrower layer follows as in an autoencoder
  std::vector<DeclaredOutput> outputs;
  std::optional<OwnLabel> label;
  bool suppresses = false;    // the graph has a NonMaxSuppression
  bool selects_rows = false;  // ... or another op whose output's size depends on the values
  std::vector<std::string> notes;

  bool says(std::string_view word) const { return words.find(word) != std::string::npos; }
  bool is_ultralytics() const;
  // By Ultralytics' metadata.
  bool declares_rtdetr() const;
  bool takes(std::string_view known_input) const;
  // YOLOv5's own exporter, which writes `names` and `stride` alone.
  bool is_yolov5() const { return is_ultralytics() && metadata("author").empty() && metadata("task").empty(); }
  // Null where the model has no output of this name.
  const DeclaredOutput* output(std::string_view name) const;
  // The first of the two dimensions of this output counts what was found, and is no batch.
  bool has_open_rows(std::string_view name) const;
  // Of the metadata; empty where it has none.
  std::string_view metadata(std::string_view key) const;
};

// `hub`: the files beside the model; they are left out, with a note, where the model's own metadata says how it is used.
Clues gather_clues(const Model& model, const std::string& path, HubFiles hub);

}  // namespace tideline
