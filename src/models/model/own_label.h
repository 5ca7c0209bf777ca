// A classifier's own label: an output that names the class, as exports of scikit-learn, XGBoost and LightGBM have beside their
// scores. The top score need not be that class: an SVM's label comes from votes, and that of k-means from the least distance.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/model/model.h"

namespace tideline {

struct OwnLabel {
  std::string output = {};
  std::vector<std::string> classes = {};  // every value that it can have, in the order of the scores; integers in decimal
  bool is_text = false;
  bool is_index = false;      // it is the position of a class, so `classes` are no names
  std::string scores = {};    // the output with a score for each class; empty: none
  bool is_top_score = false;  // the graph shows that the label is the class of the top score
};

// Of the file, whichever outputs were selected. Nothing where it has no such output, or does not list its classes.
const std::optional<OwnLabel>& own_label(const Model& model);

// Makes `steps` that end in `topk` or `argmax` choose the model's label, by standard ops behind the output that they read. The
// label becomes a one-hot row. Among the scores, classes that would rank above the label are masked; the others keep their
// values. Does nothing for other steps and outputs, or where the label is the top score anyway. Before Model::set_shapes.
Status rank_by_own_label(Model& model, const std::vector<OutputStep>& steps);

// Names for the classes that `steps` choose from, where the model's label has them; else empty. Before rank_by_own_label().
std::vector<std::string> own_class_names(const Model& model, const std::vector<OutputStep>& steps);

}  // namespace tideline
