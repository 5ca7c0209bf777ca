// Whether a detector's numbers can be what its format says: a wrong format gives boxes too, with scores of 64 or classes that
// nobody trained. Pure, thread-safe. Internal to output/, but for likely_extra().
#pragma once

#include <cstdint>
#include <string>

#include "core/base/result.h"
#include "core/tensor/tensor.h"
#include "models/output/grid.h"
#include "models/output/output_section.h"

namespace tideline {

// How far a score may lie outside 0 to 1: networks of 8 bits round so.
inline constexpr float kScoreRoom = 0.01F;
// No box is so many times as large as the picture that its places are parts of.
inline constexpr float kPartMax = 8;
inline bool is_score(float value) { return value >= -kScoreRoom && value <= 1 + kScoreRoom; }

// What so many numbers behind the classes usually are, and what to write: "... mask numbers of a segmentation ...". Empty: no
// idea.
std::string likely_extra(std::int64_t numbers, std::int64_t classes);

// `scores`: a row for each place, a column for each class, and the objectness in front where the format has one (`objectness`
// columns). kInvalidArgument names the tensor, the number that cannot be and the likely reason. Scores that still become some, by
// step.scores or by the format, must be numbers, and none already.
Status check_scores(const OutputStep& step, const TensorSpec& in, const Grid& scores, std::size_t objectness);

// Rows of six numbers: those that are sorted by the fifth, with whole numbers behind it, are x1, y1, x2, y2, score and class.
Status check_unfinished(const OutputStep& step, const TensorSpec& in, const Grid& rows);

// `places`: four numbers for each place, as the network has them. Says only what is certain, most of it of many places alone.
Status check_places(const OutputStep& step, const TensorSpec& in, const Grid& places);

}  // namespace tideline
